//go:build unix

package auth

import "golang.org/x/sys/unix"

// maxOpenFiles returns the process's limit on file descriptors, within a plausible range.
func maxOpenFiles() int64 {
	var limit unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_NOFILE, &limit) != nil {
		return assumedOpenFiles
	}
	return int64(min(max(limit.Cur, 256), 1<<30))
}
