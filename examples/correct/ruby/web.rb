# Serves the requests of c/client.c, with a thread for each.
require 'json'
require 'socket'

# The request has had no effect.
class Refused < StandardError; end

# Yields the function, the key and the value of each request.
def serve(transient, &service)
  server = TCPServer.new('0.0.0.0', 8000)
  loop do
    Thread.new(server.accept) do |socket|
      socket.setsockopt(:SOCKET, :KEEPALIVE, true)
      respond(socket, transient, &service)
    rescue SystemCallError, IOError => e
      warn "a client is gone: #{e.message}"
    ensure
      socket.close
    end
  end
end

def respond(socket, transient)
  head = socket.readline("\r\n\r\n")
  function, key = head.match(%r{\APOST /(\w+)/(\d+)})&.captures
  length = head[/^content-length: *(\d+)/i, 1].to_i
  body = socket.read(length)
  return unless length.positive? && body&.bytesize == length

  status, result = begin
    [200, yield(function, key, JSON.parse(body))]
  rescue Refused
    [409, nil]
  rescue transient => e
    warn "#{function} failed: #{e.message}"
    [503, nil]
  end
  socket.write("HTTP/1.0 #{status} \r\n\r\n#{result.to_json}\n")
end
