package state

import (
	"iter"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
)

// Jobs iterates over the jobs, oldest first.
func (s *State) Jobs() iter.Seq[*pb.Job] { return s.work.Jobs() }

// Job returns the job with that id, nil if there is none.
func (s *State) Job(id string) *pb.Job { return s.work.Job(id) }

// JobByNumber returns the job with that number, nil if there is none.
func (s *State) JobByNumber(number uint64) *pb.Job { return s.work.JobByNumber(number) }

func (t *tx) beginJob(c *pb.BeginJob) (proto.Message, error) {
	in := c.Job
	switch {
	case in.GetKind() == "":
		return nil, apierr.Invalid("cannot start a job without a job type")
	case in.TableId != 0 && t.Table(in.TableId) == nil:
		return nil, apierr.NotFound("table with id %d does not exist", in.TableId)
	}
	j, err := t.work.BeginJob(t.entry(), in)
	switch {
	case err != nil:
	case j.Kind == clusterstate.JobPurge:
		t.purgeDroppedCopies(t.Table(j.TableId))
		t.dropRejected(j.TableId)
		err = t.abortUnfilteredLoads(j)
	case j.Kind == clusterstate.JobWipe:
		// A request may have raced with the purge, and no later event is certain to discard its records.
		for tab := range t.Tables() {
			t.dropRejected(tab.Id)
		}
		for _, tab := range t.unwipedTables() {
			t.fenceBlocks(tab.Id)
			t.purgeDroppedCopies(tab) // a clone that still had the rows may have been dropped since the purge
		}
	}
	return j, err
}
