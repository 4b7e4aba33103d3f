# A mail spool in the manner of Maildir: a message is written to tmp/, synced, and renamed into new/.
use v5.36;
use lib 'perl';
use Web;

sub sync_directory () {
    open my $directory, '<', '/data/new' or die "cannot open the spool: $!\n";
    $directory->sync or die "cannot sync the spool: $!\n";
}

sub deliver ($number) {
    my $temporary = "/data/tmp/$$";
    open my $file, '>', $temporary or die "cannot create a message: $!\n";
    print($file "$number\n") && $file->flush && $file->sync && close $file or die "cannot write a message: $!\n";
    rename $temporary, sprintf('/data/new/%d', $number) or die "cannot deliver a message: $!\n";
    sync_directory();
    return;
}

sub list ($) {
    opendir my $spool, '/data/new' or die "cannot open the spool: $!\n";
    my @numbers = map { 0 + $_ } grep { /^\d+$/ } readdir $spool;
    # A message is shown only if it is durable, and its delivery may not have synced it yet.
    sync_directory();
    return \@numbers;
}

unlink glob '/data/tmp/*';
Web::serve(add => \&deliver, read => \&list);
