// Package codecs prepares the process-wide compressors for tests that run a controller in virtual
// time.
package codecs

import (
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/security/audit"
)

// Init must be called from TestMain. The shared zstd encoders and decoders create channels on first
// use. If that happened inside a synctest bubble, the next test to use them would crash with
// "receive on synctest channel from outside bubble".
func Init() {
	audit.Unpack(nil, audit.Pack([]byte("{}\n")))
	if run, records, err := clusterstate.PackCommits([]*pb.Commit{{Number: 1}}); err == nil {
		clusterstate.UnpackCommits(run, records)
	}
}
