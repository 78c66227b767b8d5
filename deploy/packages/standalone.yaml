# Each key is a flag listed by `alluvium standalone --help`. By default, Alluvium listens only on
# the loopback interface.
data-dir: /var/lib/alluvium
