# The example Raft and the template of this release hold.
holds raft 200
holds template 200
prints 'note +edition: none is stated'
