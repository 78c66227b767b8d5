package syscall

import _ "unsafe" // for go:linkname

// See runtime.go for why every symbol has a linkname.
//
//go:linkname simSync
//go:linkname simSyncs
//go:linkname simHides
//go:linkname simHidesFile

// simSync replaces fsync and fdatasync if the test has set it. Setting it also hides the statistics of
// the machine and the process, which nodes would otherwise report and act on.
var simSync func(fd int)

//go:nosplit
func simSyncs(trap, fd uintptr) bool {
	if simSync == nil || trap != SYS_FSYNC && trap != SYS_FDATASYNC {
		return false
	}
	simSync(int(fd))
	return true
}

//go:nosplit
func simHides(trap uintptr) bool {
	return simSync != nil && (trap == SYS_STATFS || trap == SYS_GETRUSAGE)
}

func simHidesFile(path string) bool {
	return simSync != nil && len(path) > 5 && (path[:6] == "/proc/" || path[:5] == "/sys/")
}
