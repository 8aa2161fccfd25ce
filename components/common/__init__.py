"""What all components share.

`component` is their interface, and `shell` runs them. `settings` reads the configuration, `labels` the containers'
labels, and `pullpiri` the files of Pullpiri. `database` handles SQLite files, `messaging` has the patterns that
several components use on the bus, and `measurement` has the rules by which all of them read a sample.
`listener` limits the connections of the HTTP servers.
"""
