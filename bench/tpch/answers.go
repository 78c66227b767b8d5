package tpch

import (
	_ "embed" // for go:embed

	"github.com/alluviumdb/alluvium/bench/answer"
)

// AnswersScale is the scale factor at which the results in Answers were computed.
const AnswersScale = 0.01

// answers holds the expected query results. Regenerate them with `alluvium-bench tpch --sf 0.01
// --answers bench/tpch/answers.json`.
//
//go:embed answers.json
var answers []byte

// Answers returns DuckDB's results for Queries.
func Answers() (map[string]answer.Rows, error) { return answer.Parse(answers) }
