package write

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

func TestStageCopies(t *testing.T) {
	// The first letter of a server's name selects its behavior: succeed, fail or hang.
	stage := func(ctx context.Context, server string) error {
		switch server[0] {
		case 'f':
			return errors.New("disk full")
		case 'h':
			select {
			case <-ctx.Done():
			case <-time.After(stageTimeout):
			}
			return errors.New("no response")
		}
		return nil
	}
	for _, c := range []struct {
		need                        int
		replicas, substitutes, want string
		took                        time.Duration
	}{
		{2, "s1 s2 s3", "s4", "s1 s2", 0},
		{2, "f1 s2 s3", "s4", "s2 s3", 0},
		{2, "f1 s2", "f3 s4", "s2 s4", 0},
		{2, "h1 s2", "s3", "s2 s3", stageHedgeDelay},
		{2, "f1 s2", "", "", 0},
		{2, "f1 f2", "s3 s4", "", 0},
		{2, "f1 h2", "s3 s4", "", stageTimeout},
		{1, "f1", "s2", "", 0},
	} {
		testutil.Bubble(t, func(t *testing.T) {
			start := time.Now()
			got, err := stageCopies(t.Context(), c.need, strings.Fields(c.replicas), func() []string { return strings.Fields(c.substitutes) }, stage)
			slices.Sort(got)
			if (err != nil) != (c.want == "") || err == nil && strings.Join(got, " ") != c.want || time.Since(start) != c.took {
				t.Errorf("%+v: staged on %v after %v, error %v", c, got, time.Since(start), err)
			}
		})
	}
}

func TestSubstitutesStayInTheTenant(t *testing.T) {
	server := func(tag string) *pb.Instance { return &pb.Instance{Role: pb.Role_ROLE_SERVER, Tags: []string{tag}} }
	st := &clusterview.State{Instances: map[string]*pb.Instance{
		"replica": server("gold"), "same": server("gold"), "other": server("silver"), "draining": server("gold"),
		"broker": {Role: pb.Role_ROLE_BROKER, Tags: []string{"gold"}},
	}}
	st.Instances["draining"].Draining = true
	if got := substitutesFor(st, []string{"replica", "removed"}); !slices.Equal(got, []string{"same"}) {
		t.Errorf("got %v, want only the server with the replica's tag", got)
	}
}
