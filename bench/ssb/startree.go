package ssb

import (
	_ "embed"
	"fmt"

	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// StarTreesJSON is the starTreeIndexConfigs of a table config whose trees
// answer all of Queries.
//
//go:embed startrees.json
var StarTreesJSON string

// StarTrees parses and validates StarTreesJSON.
func StarTrees() ([]schema.StarTreeConfig, error) {
	doc := fmt.Appendf(nil, `{"tableName":"lineorder_flat","tableType":"OFFLINE","tableIndexConfig":{"starTreeIndexConfigs":%s}}`, StarTreesJSON)
	cfg, _, _, _, err := pinotconf.ParsePinotTable(doc)
	if err != nil {
		return nil, err
	}
	return cfg.Indexing.StarTrees, pinotconf.Validate(cfg, Schema())
}
