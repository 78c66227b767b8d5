package rest

// Preview describes the segment moves that a rebalance would perform.
type Preview struct {
	Table   string          `json:"table"`
	Moves   []MoveInfo      `json:"moves"`
	Bytes   int64           `json:"bytes"`
	Servers []ServerPreview `json:"servers"`
	Checks  []CheckInfo     `json:"checks"`
}

// MoveInfo lists the servers of a segment before and after a rebalance.
type MoveInfo struct {
	Segment string   `json:"segment"`
	From    []string `json:"from"`
	To      []string `json:"to"`
	Bytes   int64    `json:"bytes"`
}

// ServerPreview is the effect of a rebalance on one server.
type ServerPreview struct {
	ID       string `json:"id"`
	Pool     string `json:"pool"`
	Before   int    `json:"segmentsBefore"`
	After    int    `json:"segmentsAfter"`
	Receives int    `json:"segmentsToReceive"`
	Bytes    int64  `json:"bytesToReceive"`
}

// CheckInfo is the result of a check that precedes a rebalance.
type CheckInfo struct {
	Name    string `json:"name"`
	OK      bool   `json:"ok"`
	Message string `json:"message,omitempty"`
}
