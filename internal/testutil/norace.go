//go:build !race

package testutil

// RaceEnabled reports whether the race detector is on. Under the race detector sync.Pool drops
// entries at random and every memory access is instrumented, so tests skip their assertions on
// allocation counts and speed.
const RaceEnabled = false
