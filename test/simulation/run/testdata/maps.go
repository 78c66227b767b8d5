package maps

import (
	"internal/abi"
	"unsafe"
)

//go:linkname simHashKey runtime.simHashKey
func simHashKey(m *abi.MapType, key unsafe.Pointer, h uintptr) uintptr

// simHash replaces m.Hasher. It must not let m escape, which would change the export data of its callers.
//
//go:linkname simHash
//go:noinline
func simHash(m *abi.MapType, key unsafe.Pointer, h uintptr) uintptr {
	return simHashKey((*abi.MapType)(abi.NoEscape(unsafe.Pointer(m))), key, h)
}
