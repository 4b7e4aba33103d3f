# Records signups in SQLite with a rollback journal. The processes of concurrent requests share it through file locks.
use v5.36;
use lib 'perl';
use DBI;
use DBD::SQLite;
use Web;

sub database () {
    my $db = DBI->connect('dbi:SQLite:/data/signups.db', '', '', { RaiseError => 1, PrintError => 0 });
    $db->sqlite_busy_timeout(1000);
    $db->do('PRAGMA synchronous = EXTRA');
    return $db;
}

# A retry writes too, because the commit that it finds may not be durable yet.
my $sign_up = 'INSERT INTO signups VALUES (?, 1) ON CONFLICT DO UPDATE SET attempts = attempts + 1';

database()->do('CREATE TABLE IF NOT EXISTS signups (id INTEGER PRIMARY KEY, attempts INTEGER)');
Web::serve(
    submit => sub ($id) { database()->do($sign_up, undef, $id) },
    report => sub ($) { database()->selectcol_arrayref('SELECT id FROM signups') },
);
