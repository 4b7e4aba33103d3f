# The example Raft and the template, built from the sources of this release, open the data that they have stored with it.
tar -xzf examples.tar.gz

for program in raft template; do
    serve $program 0 1 2
    responds 'Get(1)' 'Value(Some(5))'
    responds 'Get(2)' 'Value(Some(7))'
    responds 'Put(1, 6)' Written
    responds 'Get(1)' 'Value(Some(6))'
    exits 0 $program status --cluster "$cluster" --json
    stop_all
done
