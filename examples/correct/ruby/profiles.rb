# Keeps values in Redis, and changes them with optimistic transactions over a pool of connections.
require 'redis'
require_relative 'web'

POOL = Queue.new
# After a reconnect, the driver would send a write again.
3.times { POOL << Redis.new(host: 'redis', timeout: 1, reconnect_attempts: 0) }

def compare_and_set(redis, key, expected, value)
  redis.watch(key)
  raise Refused unless redis.get(key)&.to_i == expected && redis.multi { |transaction| transaction.set(key, value) }
rescue Refused
  redis.unwatch
  raise
end

serve(Redis::BaseError) do |function, key, value|
  redis = POOL.pop
  case function
  when 'setup' then redis.ping
  when 'read' then redis.get(key)&.to_i
  when 'write' then redis.set(key, value)
  when 'cas' then compare_and_set(redis, key, *value)
  end
rescue Redis::BaseError
  # The connection may still watch a key.
  redis.close
  raise
ensure
  POOL << redis
end
