package api

import "time"

// LockLeaseTime is how long the controllers keep a broker's locks after its last UpdateLocks
// command. It must be longer than a controller failover.
const LockLeaseTime = 15 * time.Second
