# Raft and CRAQ, built from the sources of this release, open the data that they have stored with it.
tar -xzf examples.tar.gz

serve raft 0 1 2
responds 'Get(1)' 'Value(Some(5))'
responds 'Get(2)' 'Value(Some(7))'
responds 'Put(1, 6)' Written
responds 'Get(1)' 'Value(Some(6))'
stop_all

serve craq 0 1 2 3 4 5
responds 'Read("colour")' 'Value(Some("red"))'
responds 'Read("shape")' 'Value(Some("round"))'
responds 'Write("colour", "green")' Written
responds 'Read("colour")' 'Value(Some("green"))'
stop_all
