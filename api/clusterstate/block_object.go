package clusterstate

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// BlockObjectPrefix is the common prefix of the keys of block objects.
const BlockObjectPrefix = "writes/"

// UploadLeaseTime is how long a block object stays committable, at least, after its creation and
// after each renewal of its lease. Only the leader's clock measures it.
const UploadLeaseTime = 2 * time.Minute

// BlockObject identifies an object in the deep store that holds blocks of written rows. Its key is
//
//	writes/<cluster>/<index>-<name>
//
// The key is enough to decide whether a commit may still refer to the object, so the cluster state
// needs no record of an object until it is committed or has been waiting for a while.
type BlockObject struct {
	Cluster string
	// Index is the log index that the writer had applied when it created the object. It serves as
	// the object's creation time, and does not depend on any clock.
	Index uint64
	Name  string // random
}

// Key returns the object's key in the deep store.
func (o BlockObject) Key() string {
	return fmt.Sprintf("%s%s/%016x-%s", BlockObjectPrefix, o.Cluster, o.Index, o.Name)
}

// ParseBlockObject is the inverse of BlockObject.Key.
func ParseBlockObject(key string) (o BlockObject, ok bool) {
	cluster, file, _ := strings.Cut(strings.TrimPrefix(key, BlockObjectPrefix), "/")
	digits, name, _ := strings.Cut(file, "-")
	index, err := strconv.ParseUint(digits, 16, 64)
	o = BlockObject{Cluster: cluster, Index: index, Name: name}
	return o, err == nil && o.Key() == key
}
