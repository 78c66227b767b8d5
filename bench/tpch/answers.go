package tpch

import (
	_ "embed" // answers

	"github.com/alluviumdb/alluvium/bench/answer"
)

// AnswersScale is the scale factor that Answers belong to.
const AnswersScale = 0.01

// answers are made by `alluvium-bench tpch --sf 0.01 --answers bench/tpch/answers.json`.
//
//go:embed answers.json
var answers []byte

// Answers returns DuckDB's results for Queries.
func Answers() (map[string]answer.Rows, error) { return answer.Parse(answers) }
