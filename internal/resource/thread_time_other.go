//go:build !linux

package resource

// ThreadTime follows the wall clock, because RUSAGE_THREAD is not portable. Tests may replace it.
var ThreadTime = uptime
