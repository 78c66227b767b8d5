about: "bond indices in a bitemporal table: apply corrections and reproduce published values"
