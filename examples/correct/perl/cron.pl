# Runs a periodic job on the instance that holds a lease in Redis, which expires by the wall clock of Redis.
use v5.36;
use Redis;
use Time::HiRes 'sleep';

# Takes or renews the lease, and returns the number of the next run.
my $claim = <<'LUA';
if (redis.call('GET', 'lease') or ARGV[1]) ~= ARGV[1] then return 0 end
redis.call('SET', 'lease', ARGV[1], 'PX', 2000)
return redis.call('INCR', 'runs')
LUA

my ($redis, $stopping);
$SIG{TERM} = sub { $stopping = 1 };
$SIG{PIPE} = 'IGNORE';
until ($stopping) {
    my $run = eval {
        $redis //= Redis->new(server => 'redis:6379', cnx_timeout => 1, read_timeout => 1, write_timeout => 1);
        $redis->eval($claim, 0, $ENV{HOSTNAME});
    };
    if (!defined $run) {
        warn "cannot claim the lease: $@";
        undef $redis;
    }
    system 'echo', "run $run" if $run;
    sleep 0.5;
}
