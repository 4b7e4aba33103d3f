# A command after `--`, and a driver that permits repairs.
exits 0 seedfast init --no-trial -- true
exits 0 grep -q '^command = .true' cluster.toml

exits 0 driver
