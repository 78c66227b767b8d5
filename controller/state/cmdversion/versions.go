// Package cmdversion keeps a new feature disabled until every node supports it. Each node registers
// the highest command version that it supports, and each command of the replicated log carries the
// version that it requires. See "Command versions" in controller/DESIGN.md.
package cmdversion

import (
	"fmt"
	"slices"

	"github.com/alluviumdb/alluvium/api/pb"
)

// Newest is the highest command version that this binary supports. It is a variable only so that a
// test can act as a later release.
var Newest uint32 = 1

// Feature is something that a release adds, and that the nodes of earlier releases would ignore or
// misinterpret.
type Feature struct {
	// Name describes the feature in error messages.
	Name string
	// Version is the value of Newest in the release that adds the feature.
	Version uint32
	// UsedBy reports whether a command uses the feature. It is also called for each part of a batch.
	UsedBy func(*pb.Command) bool
}

// Features lists the features that require a command version above 1.
var Features []Feature

// Kind returns the name of a command's type, e.g. "put_setting", for metrics, logs and messages.
func Kind(cmd *pb.Command) string {
	m := cmd.ProtoReflect()
	if f := m.WhichOneof(m.Descriptor().Oneofs().ByName("body")); f != nil {
		return string(f.Name())
	}
	return "unknown"
}

// Stamp raises cmd.Version to the version that cmd requires, and returns the name of the feature
// that requires it. It never lowers the version, because the sender may know features that this
// binary does not. The name is then the command's kind.
func Stamp(cmd *pb.Command) (feature string) {
	cmd.Version = max(cmd.Version, 1)
	for _, f := range Features {
		if f.Version >= cmd.Version && f.UsedBy(cmd) {
			cmd.Version, feature = f.Version, f.Name
		}
	}
	for _, part := range cmd.GetBatch().GetCommands() {
		if name := Stamp(part); part.Version > cmd.Version || part.Version == cmd.Version && feature == "" {
			cmd.Version, feature = part.Version, name
		}
	}
	if feature == "" {
		return Kind(cmd)
	}
	return feature
}

// NewerError indicates that a log entry or snapshot requires a newer release.
type NewerError struct {
	// Index is the log index of the entry or snapshot.
	Index uint64
	// Needs is the required command version, or 0 if unknown.
	Needs uint32
	// Release is the release that proposed the command, or "" if unknown.
	Release string
}

func (e *NewerError) Error() string {
	release := "a newer release"
	if e.Release != "" {
		release = "release " + e.Release + " or later"
	}
	return fmt.Sprintf("cluster log entry %d requires %s (command version %d; this binary supports %d): upgrade this controller",
		e.Index, release, e.Needs, Newest)
}

// Check returns a *NewerError if cmd, or any part of a batch, requires a newer release.
func Check(index uint64, cmd *pb.Command) error {
	if isNewer(cmd) {
		return &NewerError{Index: index, Needs: cmd.Version, Release: cmd.Release}
	}
	return nil
}

func isNewer(cmd *pb.Command) bool {
	unknownKind := cmd.Body == nil && len(cmd.ProtoReflect().GetUnknown()) > 0
	return cmd.Version > Newest || unknownKind || slices.ContainsFunc(cmd.GetBatch().GetCommands(), isNewer)
}
