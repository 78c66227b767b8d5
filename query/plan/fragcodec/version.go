package fragcodec

import (
	"fmt"
	"strconv"
)

// The supported fragment versions. During a rolling upgrade, each server registers the newest
// version that it reads, and brokers encode for that version.
//
// Any addition to a fragment or its response increments newestFragment. Encoding it for an older
// version must fail if omitting it would change the result. A new expression gets a new tag and a
// changed aggregate state gets a new ID, so that older servers reject them. Raise oldestFragment
// once no supported release writes it.
const (
	oldestFragment = 2
	newestFragment = 9
)

// joinFragment is the first version with leaf joins and per-partition top-N.
const joinFragment = 5

// exchangeFragment is the first version in which servers send rows to each other.
const exchangeFragment = 6

// sampleFragment is the first version in which leaves read a sample of a table.
const sampleFragment = 6

// sidesFragment is the first version in which servers send each other build sides.
const sidesFragment = 7

// horizonFragment is the first version with the history horizon of temporal tables.
const horizonFragment = 8

// perCommitFragment is the first version that supports TimeSpan.PerCommit.
const perCommitFragment = 9

// structuredKeyFragment is the first version in which servers hash jsonb values and records by their
// contents. An older server would send such a key to a different receiver.
const structuredKeyFragment = 9

// SupportsBuildSideExchange reports whether a version supports sending build sides between servers.
func SupportsBuildSideExchange(version uint32) bool { return version >= sidesFragment }

// SupportsExchanges reports whether a version supports exchanges.
func SupportsExchanges(version uint32) bool { return version >= exchangeFragment }

// SupportsLeafJoins reports whether a version supports leaf joins.
func SupportsLeafJoins(version uint32) bool { return version >= joinFragment }

// knownCap lowers FragmentVersion, so that tests can build an older release:
// -ldflags "-X github.com/alluviumdb/alluvium/query/plan/fragcodec.knownCap=1".
var knownCap string

// FragmentVersion is the newest version of fragments that this program knows.
var FragmentVersion = knownFragment()

func knownFragment() uint32 {
	if limit, err := strconv.ParseUint(knownCap, 10, 8); err == nil {
		return min(newestFragment, uint32(limit))
	}
	return newestFragment
}

// CommonFragment returns the version to use for a server, given the version that it registered, or
// 0 if it registered none.
func CommonFragment(server uint32) uint32 {
	if server == 0 {
		server = 2 // the last version before servers registered one
	}
	return min(server, FragmentVersion)
}

func checkVersion(v uint32) error {
	if v < oldestFragment || v > FragmentVersion {
		return fmt.Errorf("%w: got version %d, but this release supports versions %d to %d", ErrFragment, v, oldestFragment, FragmentVersion)
	}
	return nil
}

// temporalFragment is the first version in which leaves read temporal tables.
const temporalFragment = 6
