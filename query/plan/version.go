package plan

import (
	"fmt"
	"strconv"
)

// Versions of fragments. While a cluster is upgraded, brokers and servers of
// two releases work together: a server registers with the newest version that
// it reads, and a broker writes that one for it.
//
// What is added to a fragment, or to the answer, raises newestFragment; it is
// written and read from that version on, and encoding it for an older one is an
// error when the answer would be another. A new expression gets a new tag, an
// aggregation with another state a new id: servers that lack them refuse the
// fragment. oldestFragment rises when no release in use writes it any more.
const (
	oldestFragment = 2
	newestFragment = 9
)

// joinFragment is the first version in which leaves join, and know which rows of each
// partition are needed.
const joinFragment = 5

// exchangeFragment is the first version in which servers send rows to each other.
const exchangeFragment = 6

// sampleFragment is the first version in which leaves read a sample of a table.
const sampleFragment = 6

// sidesFragment is the first version in which servers send each other build sides.
const sidesFragment = 7

// horizonFragment is the first version in which leaves say what temporal tables have forgotten.
const horizonFragment = 8

// perCommitFragment is the first version that supports TimeSpan.PerCommit.
const perCommitFragment = 9

// structuredKeyFragment is the first version in which servers hash jsonb values and records by their
// contents. An older server would send such a key to a different receiver.
const structuredKeyFragment = 9

// ServersSendSides reports whether servers that read a version of fragments can send each other
// the rows that leaves are joined with.
func ServersSendSides(version uint32) bool { return version >= sidesFragment }

// ServersExchange reports whether servers that read a version of fragments can run what
// is below a Gather.
func ServersExchange(version uint32) bool { return version >= exchangeFragment }

// LeavesJoin reports whether servers that read a version of fragments can run leaves
// with joins.
func LeavesJoin(version uint32) bool { return version >= joinFragment }

// knownCap lowers FragmentVersion, so that tests can build an older release:
// -ldflags "-X github.com/alluviumdb/alluvium/query/plan.knownCap=1".
var knownCap string

// FragmentVersion is the newest version of fragments that this program knows.
var FragmentVersion = knownFragment()

func knownFragment() uint32 {
	if limit, err := strconv.ParseUint(knownCap, 10, 8); err == nil {
		return min(newestFragment, uint32(limit))
	}
	return newestFragment
}

// CommonFragment returns the version in which to write to a server that
// registered with a version, 0 for one that told none.
func CommonFragment(server uint32) uint32 {
	if server == 0 {
		server = 2 // the last one before servers told theirs
	}
	return min(server, FragmentVersion)
}

func checkVersion(v uint32) error {
	if v < oldestFragment || v > FragmentVersion {
		return fmt.Errorf("%w: got version %d, but this release supports versions %d to %d", ErrFragment, v, oldestFragment, FragmentVersion)
	}
	return nil
}
