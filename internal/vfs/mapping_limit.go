package vfs

import (
	"fmt"
	"math"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
)

// Linux limits the number of memory mappings of a process, by default to 65,530. The Go runtime ends the
// process if it cannot get one for its heap, so files must never use them up.

// mappings counts the Mappings that have not been unmapped.
var mappings atomic.Int64

// mappingLimit leaves an eighth of the system's limit to the runtime and to off-heap memory.
var mappingLimit = sync.OnceValue(func() int64 {
	text, _ := os.ReadFile("/proc/sys/vm/max_map_count") // other systems have no such limit
	n, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
	if err != nil {
		return math.MaxInt64
	}
	return n - n/8
})

// Mappings returns the number of open mappings in the process, and the number at which OS.Map fails.
func Mappings() (used, limit int64) { return mappings.Load(), mappingLimit() }

func checkMappingLimit() error {
	if used, limit := Mappings(); used >= limit {
		return fmt.Errorf("the process has mapped %d files, which is its limit; raise vm.max_map_count or add servers", used)
	}
	return nil
}
