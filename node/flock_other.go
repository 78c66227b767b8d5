//go:build !unix

package node

import "os"

// flock is a no-op on systems without flock(2).
func flock(*os.File) error { return nil }
