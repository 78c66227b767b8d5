package sql

import "github.com/alluviumdb/alluvium/internal/sqlerr"

// readErase reads the table and the condition of ERASE FROM.
func readErase(s *source, toks []token, i int, c *Command) (int, error) {
	i, err := s.tableName(toks, i, c)
	if err == nil {
		i, err = s.condition(toks, i, c, func(int) bool { return false })
	}
	if err == nil && c.Where == "" {
		err = sqlerr.New(sqlerr.SyntaxError, "ERASE requires a WHERE clause that selects the keys to erase").At(s.offsetOf(toks, i)).
			WithHint("Use DROP TABLE and PURGE DROPPED TABLE to erase all keys.")
	}
	return i, err
}

func readExpire(s *source, toks []token, i int, c *Command) (int, error) {
	i, err := s.tableName(toks, i, c)
	if err == nil && s.is(toks, i, "dry") && s.is(toks, i+1, "run") {
		c.DryRun = true
		i += 2
	}
	return i, err
}

// readFreeze reads the rest of FREEZE SEGMENTS OF table, 'segment', …, which controllers send to brokers.
func readFreeze(s *source, toks []token, i int, c *Command) (int, error) {
	i, err := s.tableName(toks, i, c)
	for ; err == nil && i+1 < len(toks) && toks[i].kind == ',' && toks[i+1].kind == tokString; i += 2 {
		c.Segments = append(c.Segments, s.literal(toks[i+1]))
	}
	return i, err
}
