package proposer

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/controller/state/cmdversion"
	"github.com/alluviumdb/alluvium/segment"
)

// stampVersion sets a command's version. It returns a retryable rejection if a voter does not support the
// command and would halt on it.
func (p *Proposer) stampVersion(cmd *pb.Command) *pb.ApplyResponse {
	if err := p.Node.Halted(); err != nil {
		return &pb.ApplyResponse{Code: http.StatusServiceUnavailable, Error: err.Error()}
	}
	level, behind := commandLevel(p.Node.Voters(), p.ID, p.State())
	cmd.ChainDefinitions = level >= cmdversion.WithDefinitions && mayExtendChain(p.State(), cmd) && supportsDefinitions(p.State())
	if cmdversion.Check(0, cmd) == nil && cmdversion.Set(cmd, level) {
		if cmd.Version > 1 {
			cmd.Release = p.Version
		}
		return nil
	}
	return &pb.ApplyResponse{Code: http.StatusServiceUnavailable, Error: fmt.Sprintf(
		"the change (%s) requires command version %d, which some controllers do not support: upgrade %s and retry",
		cmdversion.Kind(cmd), cmd.Version, strings.Join(behind, ", "))}
}

// mayExtendChain reports whether cmd can add a commit to the hash chain of temporal tables.
func mayExtendChain(st *state.State, cmd *pb.Command) bool {
	switch b := cmd.Body.(type) {
	case *pb.Command_CommitWrites:
		return slices.ContainsFunc(b.CommitWrites.GetTables(), func(w *pb.TableWrites) bool { return st.Table(w.TableId).GetTemporal() })
	case *pb.Command_Batch, *pb.Command_JoinParts, *pb.Command_PutObject, *pb.Command_DeleteObject, *pb.Command_PutSchema,
		*pb.Command_UpdateTable, *pb.Command_ChangeTable, *pb.Command_DeleteTable, *pb.Command_AdoptManifest, *pb.Command_CommitLoad:
		if st.CommitLog().Head() > 0 {
			return true
		}
		for t := range st.Tables() {
			if t.Temporal {
				return true
			}
		}
	}
	return false
}

// supportsDefinitions reports whether catalog definitions may be recorded in the commit hash chain,
// which requires that every node can verify such commits. The result stays true once the chain
// contains definitions, so that an old node that joins later cannot turn the recording off.
func supportsDefinitions(st *state.State) bool {
	if st.CommitLog().RecordsDefinitions() {
		return true
	}
	for in := range st.Instances() {
		if in.Build != "" && !in.Removed && in.CommandVersion < cmdversion.WithDefinitions {
			return false
		}
	}
	return true
}

// VersionRegistered reports whether the cluster state records which command version this controller
// supports. Until it does, the other controllers reject any command that this controller might not
// understand.
func (p *Proposer) VersionRegistered() bool {
	return p.State().Instance(p.ID).GetCommandVersion() == cmdversion.Newest
}

// hasUnregisteredVoter reports whether another voter is missing from the local state.
func (p *Proposer) hasUnregisteredVoter() bool {
	st := p.State()
	for id := range p.Node.Voters() {
		if id != p.ID && st.Instance(id) == nil {
			return true
		}
	}
	return false
}

// commandLevel returns the highest command version that all voters support, and the voters that
// support nothing newer. A voter that has not registered yet is assumed to run the previous
// release.
func commandLevel(voters map[string]string, self string, st *state.State) (level uint32, behind []string) {
	level = cmdversion.Newest
	for id := range voters {
		in := st.Instance(id)
		knows := max(in.GetCommandVersion(), 1)
		if id == self {
			knows = cmdversion.Newest
		} else if in == nil {
			knows = cmdversion.OldestPeer
		}
		if knows > level {
			continue
		}
		if knows < level {
			level, behind = knows, nil
		}
		behind = append(behind, strings.TrimSpace(id+" "+in.GetBuild()))
	}
	slices.Sort(behind)
	return level, behind
}

// VotersVersion returns the highest command version that all voters support, and the voters that
// support nothing newer.
func (p *Proposer) VotersVersion(st *state.State) (uint32, []string) {
	return commandLevel(p.Node.Voters(), p.ID, st)
}

// CheckRelease returns a 503 error if an instance runs a build older than the previous release. It
// accepts nil, and an instance that an operator registered but that has not reported a build yet.
func CheckRelease(in *pb.Instance) error {
	if in.GetBuild() == "" || in.CommandVersion >= cmdversion.OldestPeer && (in.Role == pb.Role_ROLE_CONTROLLER || in.SegmentFormat >= segment.FormatPages) {
		return nil
	}
	return api.Errorf(http.StatusServiceUnavailable, "%s runs release %s, which is too old for this cluster: upgrade or remove it", in.Id, in.Build)
}
