# The bank of this release holds.
exits 0 env SEEDFAST_SEEDS=100 bank the_bank_survives_every_fault
prints ' 1 passed'
