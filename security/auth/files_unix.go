//go:build unix

package auth

import "golang.org/x/sys/unix"

// fileBudget returns how many file descriptors one listener's PreAuthLimiter may use.
func fileBudget() int {
	var limit unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_NOFILE, &limit) != nil {
		return defaultSlots
	}
	return int(min(max(limit.Cur/16, 16), defaultSlots))
}
