# A new crate.
exits 0 seedfast new registers --git https://example.org/seedfast
exits 0 test -f registers/src/main.rs
exits 2 seedfast new registers --git https://example.org/seedfast
