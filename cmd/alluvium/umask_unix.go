//go:build unix

package main

import "golang.org/x/sys/unix"

// restrictUmask denies other users access to the files that the process creates. It keeps the group
// permissions that the operator chose.
func restrictUmask() { unix.Umask(unix.Umask(0o077) | 0o007) }
