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
)

// stampVersion sets a command's version. It returns a retryable rejection if a voter does not support the
// command and would halt on it.
func (p *Proposer) stampVersion(cmd *pb.Command) *pb.ApplyResponse {
	if err := p.Node.Halted(); err != nil {
		return &pb.ApplyResponse{Code: http.StatusServiceUnavailable, Error: err.Error()}
	}
	level, behind := commandLevel(p.Node.Voters(), p.ID, p.State())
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
	if in.GetBuild() == "" || in.CommandVersion >= cmdversion.OldestPeer {
		return nil
	}
	return api.Errorf(http.StatusServiceUnavailable, "%s runs release %s, which is too old for this cluster: upgrade or remove it", in.Id, in.Build)
}
