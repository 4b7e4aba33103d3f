# A double-entry ledger in SQLite. A balance is the sum of the entries of its account.
require 'sqlite3'
require_relative 'web'

DB = SQLite3::Database.new('/data/ledger.db')
MUTEX = Mutex.new
# The checkpoint makes durable what an earlier process has written and not synced.
DB.execute_batch(<<~SQL)
  PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; PRAGMA wal_checkpoint(TRUNCATE);
  CREATE TABLE IF NOT EXISTS entries (account INTEGER, amount INTEGER);
SQL

def balances = DB.execute('SELECT sum(amount) FROM entries GROUP BY account ORDER BY account').flatten

def book(entries)
  DB.transaction(:immediate)
  entries.each { |entry| DB.execute('INSERT INTO entries VALUES (?, ?)', entry) }
  raise Refused if balances.any?(&:negative?)

  DB.commit
ensure
  DB.rollback if DB.transaction_active?
end

serve(SQLite3::Exception) do |function, _key, value|
  MUTEX.synchronize do
    case function
    when 'setup' then book(value.map.with_index { |balance, account| [account, balance] }) if balances.empty?
    when 'transfer' then book([[value['from'], -value['amount']], [value['to'], value['amount']]])
    when 'read' then balances
    end
  end
end
