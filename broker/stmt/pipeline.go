package stmt

import (
	"weak"

	"github.com/alluviumdb/alluvium/internal/column"
)

// Pipeline lets a statement run its next executions ahead of time, if the client has already sent
// them. They are then executed as usual, except that they only deliver their outcomes. All of them
// belong to one transaction, so an error in between also undoes those that ran ahead. The front end
// must reset the Pipeline after an error.
type Pipeline struct {
	// Prepared is the statement that the client is executing. The pointer is weak, because the session
	// is not charged for a statement that the client has closed.
	Prepared weak.Pointer[Prepared]
	// Following returns the parameters of at most limit executions of Prepared that directly follow
	// the current one.
	Following func(limit int) [][]column.Value
	// Size is the number of executions to try in the next batch, or 0 for as many as possible. It
	// shrinks when a batch fails, for example because a key repeats.
	Size int
	// Outcomes are the undelivered results of the executions that have run.
	Outcomes []Outcome
	// OutcomeBytes is the memory of the rows that Outcomes keeps alive. The session is charged for it.
	OutcomeBytes int64
}

// Outcome is the result of one execution.
type Outcome struct {
	Tag  string
	Rows []*column.Batch
}

// Ahead reports whether the next execution has already run. p may be nil.
func (p *Pipeline) Ahead() bool { return p != nil && len(p.Outcomes) > 0 }

// Deliver moves the next outcome to ex.
func (p *Pipeline) Deliver(ex *Execution) {
	ex.Tag, ex.Batches, p.Outcomes = p.Outcomes[0].Tag, p.Outcomes[0].Rows, p.Outcomes[1:]
	if len(p.Outcomes) == 0 {
		p.Outcomes, p.OutcomeBytes = nil, 0 // an empty slice would keep all rows alive
	}
}
