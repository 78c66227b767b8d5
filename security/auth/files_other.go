//go:build !unix

package auth

func maxOpenFiles() int64 { return assumedOpenFiles }
