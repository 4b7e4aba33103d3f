//! The storage engines, each with its durable setting.

use super::{Engine, Writes};
use crate::Result;
use heed::types::{Bytes, Str};
use redb::{ReadableDatabase, ReadableTable};
use rusqlite::OptionalExtension;
use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex};

/// SQLite in WAL mode, with frequent checkpoints.
pub struct Sqlite(rusqlite::Connection);

impl Engine for Sqlite {
    fn open(directory: &Path) -> Result<Self> {
        let connection = rusqlite::Connection::open(directory.join("db.sqlite"))?;
        connection.execute_batch(
            "PRAGMA synchronous = EXTRA; PRAGMA journal_mode = WAL; PRAGMA wal_autocheckpoint = 30;
             CREATE TABLE IF NOT EXISTS kv (key TEXT PRIMARY KEY, value BLOB)",
        )?;
        assert_eq!(connection.query_row("PRAGMA integrity_check", [], |row| row.get::<_, String>(0))?, "ok");
        // SQLite ignores the result of its own sync of the directory, which makes the name of the log durable.
        std::fs::File::open(directory)?.sync_all()?;
        Ok(Self(connection))
    }

    fn commit(&mut self, writes: &Writes) -> Result {
        let transaction = self.0.transaction()?;
        for (key, value) in writes {
            transaction.execute("INSERT OR REPLACE INTO kv VALUES (?1, ?2)", (key, value))?;
        }
        Ok(transaction.commit()?)
    }

    fn get(&mut self, key: &str) -> Result<Option<Vec<u8>>> {
        Ok(self.0.query_row("SELECT value FROM kv WHERE key = ?1", [key], |row| row.get(0)).optional()?)
    }
}

/// LMDB, through heed.
pub struct Lmdb(heed::Env, heed::Database<Str, Bytes>);

impl Engine for Lmdb {
    fn open(directory: &Path) -> Result<Self> {
        let environment = super::sys_lmdb::open(directory)?;
        let mut transaction = environment.write_txn()?;
        let database = environment.create_database(&mut transaction, None)?;
        transaction.commit()?;
        Ok(Self(environment, database))
    }

    fn commit(&mut self, writes: &Writes) -> Result {
        let mut transaction = self.0.write_txn()?;
        writes.iter().try_for_each(|(key, value)| self.1.put(&mut transaction, key, value))?;
        Ok(transaction.commit()?)
    }

    fn get(&mut self, key: &str) -> Result<Option<Vec<u8>>> {
        let transaction = self.0.read_txn()?;
        Ok(self.1.get(&transaction, key)?.map(<[u8]>::to_vec))
    }
}

const TABLE: redb::TableDefinition<&str, &[u8]> = redb::TableDefinition::new("kv");

/// redb.
pub struct Redb(redb::Database);

impl Engine for Redb {
    fn open(directory: &Path) -> Result<Self> {
        Ok(Self(redb::Database::create(directory.join("db.redb"))?))
    }

    fn commit(&mut self, writes: &Writes) -> Result {
        let transaction = self.0.begin_write()?;
        let mut table = transaction.open_table(TABLE)?;
        for (key, value) in writes {
            table.insert(key.as_str(), value.as_slice())?;
        }
        drop(table);
        Ok(transaction.commit()?)
    }

    fn get(&mut self, key: &str) -> Result<Option<Vec<u8>>> {
        match self.0.begin_read()?.open_table(TABLE) {
            Err(redb::TableError::TableDoesNotExist(_)) => Ok(None),
            table => Ok(table?.get(key)?.map(|value| value.value().to_vec())),
        }
    }
}

/// fjall with its default pool of threads, and a memory table that is flushed within one run.
pub struct Fjall(fjall::Database, fjall::Keyspace);

impl Engine for Fjall {
    fn open(directory: &Path) -> Result<Self> {
        let database = fjall::Database::builder(directory).open()?;
        let keyspace = database
            .keyspace("kv", || fjall::KeyspaceCreateOptions::default().max_memtable_size(32 << 10))?;
        Ok(Self(database, keyspace))
    }

    fn commit(&mut self, writes: &Writes) -> Result {
        let mut batch = self.0.batch().durability(Some(fjall::PersistMode::SyncAll));
        writes.iter().for_each(|(key, value)| batch.insert(&self.1, key.as_str(), value.as_slice()));
        Ok(batch.commit()?)
    }

    fn get(&mut self, key: &str) -> Result<Option<Vec<u8>>> {
        Ok(self.1.get(key)?.map(|value| value.to_vec()))
    }
}

/// A map in memory behind okaywal, which never gets to a checkpoint.
pub struct Okaywal(okaywal::WriteAheadLog, LoggedMap);

#[derive(Clone, Debug, Default)]
struct LoggedMap(Arc<Mutex<BTreeMap<Vec<u8>, Vec<u8>>>>);

impl okaywal::LogManager for LoggedMap {
    fn recover(&mut self, entry: &mut okaywal::Entry<'_>) -> io::Result<()> {
        let chunks = entry.read_all_chunks()?.unwrap_or_default();
        self.0.lock().unwrap().extend(chunks.as_chunks().0.iter().cloned().map(|[key, value]| (key, value)));
        Ok(())
    }

    fn checkpoint_to(
        &mut self,
        _: okaywal::EntryId,
        _: &mut okaywal::SegmentReader,
        _: &okaywal::WriteAheadLog,
    ) -> io::Result<()> {
        Err(io::Error::other("the log is the only copy"))
    }
}

impl Engine for Okaywal {
    fn open(directory: &Path) -> Result<Self> {
        let (settings, map) = (okaywal::Configuration::default_for(directory), LoggedMap::default());
        Ok(Self(
            settings.preallocate_bytes(128 << 10).checkpoint_after_bytes(u64::MAX).open(map.clone())?,
            map,
        ))
    }

    fn commit(&mut self, writes: &Writes) -> Result {
        let mut entry = self.0.begin_entry()?;
        for (key, value) in writes {
            entry.write_chunk(key.as_bytes())?;
            entry.write_chunk(value)?;
        }
        entry.commit()?;
        self.1.0.lock().unwrap().extend(writes.clone().map(|(key, value)| (key.into_bytes(), value)));
        Ok(())
    }

    fn get(&mut self, key: &str) -> Result<Option<Vec<u8>>> {
        Ok(self.1.0.lock().unwrap().get(key.as_bytes()).cloned())
    }
}
