# Serves the requests of c/client.c, with a process for each.
package Web;
use v5.36;
use IO::Socket::INET;
use JSON::XS;

sub serve (%routes) {
    my $server = IO::Socket::INET->new(LocalPort => 8000, Listen => 64, ReuseAddr => 1) or die "cannot listen: $!\n";
    local $SIG{CHLD} = 'IGNORE';
    while (1) {
        my $socket = $server->accept or next;
        next if fork // 1;
        close $server;
        respond($socket, { setup => sub ($) { undef }, %routes });
        exit;
    }
}

sub respond ($socket, $routes) {
    # The alarm ends a process whose client is gone.
    alarm 5;
    my $head = do { local $/ = "\r\n\r\n"; <$socket> } // return;
    my ($function, $length) = $head =~ m{^POST /(\w+).*^content-length: *(\d+)}ims or return;
    (read($socket, my $body, $length) // 0) == $length or return;
    alarm 0;
    my $result = eval { encode_json(scalar $routes->{$function}->(decode_json($body))) };
    warn "$function failed: $@" unless defined $result;
    printf $socket "HTTP/1.0 %d \r\n\r\n%s\n", defined $result ? (200, $result) : (503, 'null');
}

1;
