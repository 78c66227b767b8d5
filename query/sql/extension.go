package sql

import (
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/sqlquote"
)

// rule parses one syntax extension whose keyword is token i. It returns the number of tokens
// consumed, or 0 if the rule does not match.
type rule func(s *source, toks []token, i int) (int, error)

// syntaxRules lists the syntax extensions. Rules with the same keyword are tried in order.
var syntaxRules = []struct {
	keyword string // the word at which the rule begins
	// triggers are space-separated words whose presence suggests that the extension is used.
	// Parsing skips all rules for a text without any trigger, so prefer rare words. A trigger must
	// not be longer than longestKeyword.
	triggers string
	parse    rule
}{
	{"for", "system_time valid_time", forTime},
	{"for", "portion", forPortion},
	{"as", "snapshot", asOfSnapshot},
	{"asof", "asof", joinKind},
	{"sequenced", "sequenced", joinKind},
	{"semi", "semi", joinKind},
	{"anti", "anti", joinKind},
	{"put", "put", put},
	{"erase", "erase", command("ERASE", []string{"from"}, readErase)},
	{"expire", "expire", command("EXPIRE", nil, readExpire)},
	{"freeze", "freeze", command("FREEZE SEGMENTS", []string{"segments", "of"}, readFreeze)},
	{"alter", "alter", alterTemporal},
	{"period", "", unsupportedPeriod}, // detected by startsPeriod
	{"system", "versioning", unsupportedVersioning},
	{"generated", "alter", unsupportedRowTime},
	{"receipt", "receipt", command("RECEIPT", nil, readReceipt)},
	{"repeat", "repeat", command("REPEAT AUDIT", []string{"audit"}, readRepeat)},
	{"verify", "verify", command("VERIFY", nil, readVerify)},
	{"commit", "commit", commitClause},
	{"rollback", "rollback", command("ROLLBACK TABLE", []string{"table"}, readRollback)},
	{"create", "versioning valid_time overlaps", versioning},
	{"create", "tag", command("CREATE TAG", []string{"tag"}, readCreateTag)},
	{"create", "hold", command("CREATE HOLD", []string{"hold"}, readCreateHold)},
	{"create", "mask", command("CREATE MASK", []string{"mask"}, readCreateMask)},
	{"drop", "tag", command("DROP TAG", []string{"tag"}, readDropTag)},
	{"drop", "hold", command("DROP HOLD", []string{"hold"}, readDropHold)},
	{"drop", "mask", command("DROP MASK", []string{"mask"}, readDropMask)},
	{"undrop", "undrop", command("UNDROP TABLE", []string{"table"}, (*source).tableName)},
	{"purge", "purge", command("PURGE DROPPED TABLE", []string{"dropped", "table"}, (*source).tableName)},
	{"tenant", "grant revoke", onTenant},
	{"set", "system_time valid_time", setTime},
	{"diff", "diff", diffArgs},
	{"with", "shadowed", shadowed},
	{"within", "valid_time", within},
	{"tolerance", "asof", tolerance},
	{"skip", "put", skipUnchanged},
	{"show", "show", command("SHOW SNAPSHOT", []string{"snapshot"}, readNothing)},
	{"show", "show", command("SHOW TABLES", []string{"tables"}, readNothing)},
	{"show", "show", command("SHOW CREATE TABLE", []string{"create", "table"}, (*source).tableName)},
	{"describe", "describe", command("DESCRIBE", nil, (*source).tableName)},
	{"every", "every", every},
	{"valid_time", "valid_time", period},
	{"period", "", period}, // no trigger word: detected by startsPeriod, as is WITHIN PERIOD (a, b)
	{"limit", "limit", pinotLimit},
	{"option", "option", pinotOption},
	{"explain", "plan", pinotExplain},
	{"ignore", "ignore", nullTreatment},
	{"qualify", "qualify", qualify},
	{"respect", "respect", nullTreatment},
	{"match_condition", "asof", matchCondition},
	// The remaining rules have no trigger words. mayBePinotSyntax detects them instead.
	{"as", "", pinotTextAlias},
	{"and", "", pinotJunction},
	{"count", "", pinotCount},
	{"or", "", pinotJunction},
	{"user", "", pinotUser},
	{"minus", "", pinotMinus},
}

// rules indexes syntaxRules by keyword. triggerWords indexes the triggers by their first byte, which
// avoids hashing every word of every statement.
var rules, triggerWords = func() (byKeyword map[string][]rule, words [256][]string) {
	byKeyword = map[string][]rule{}
	for _, r := range syntaxRules {
		byKeyword[r.keyword] = append(byKeyword[r.keyword], r.parse)
		for _, w := range strings.Fields(r.triggers) {
			if !slices.Contains(words[w[0]], w) {
				words[w[0]] = append(words[w[0]], w)
			}
		}
	}
	return byKeyword, words
}()

// isExtensionWord reports whether a lower-case word is the trigger of a rule.
func isExtensionWord(w string) bool { return w != "" && slices.Contains(triggerWords[w[0]], w) }

// blankExtensions finds the syntax that PostgreSQL's grammar lacks, records it in s.exts, and
// overwrites it with spaces in the parser's input.
func (s *source) blankExtensions() error {
	toks := tokens(s.text)
	s.parse = []byte(s.text)
	for i := 0; i < len(toks); i++ {
		if s.pinot && s.text[toks[i].start:toks[i].end] == "$" && i+1 < len(toks) && toks[i+1].kind == tokWord && toks[i+1].start == toks[i].end {
			// PostgreSQL's grammar rejects names such as $segmentName, so replace the $. DollarAt
			// detects it later in the original text.
			s.parse[toks[i].start] = '_'
		}
		if s.pinot {
			s.blankDatabase(toks, i)
		}
		if toks[i].kind != tokWord {
			continue
		}
		if err := s.work.canceled(); err != nil {
			return err
		}
		for _, r := range rules[strings.ToLower(s.text[toks[i].start:toks[i].end])] {
			n, err := r(s, toks, i)
			if err != nil {
				return err
			}
			if n > 0 {
				i += n - 1
				break
			}
		}
	}
	if err := s.parsePoints(); err != nil {
		return err
	}
	return s.parseQualifies()
}

func tokens(text string) []token {
	s := scanner{text: text}
	var out []token
	for t := s.next(); t.kind != tokEnd; t = s.next() {
		out = append(out, t)
	}
	return out
}

// blank overwrites bytes of the text to be parsed with spaces.
func (s *source) blank(start, end int) {
	for i := start; i < end; i++ {
		s.parse[i] = ' '
	}
}

func (s *source) extend(key int, e extension) {
	if s.exts == nil {
		s.exts = map[int]extension{}
	}
	s.exts[key] = e
	s.blank(e.Start, e.End)
}

// follows reports whether the tokens after i are the given words.
func (s *source) follows(toks []token, i int, words ...string) bool {
	for k, w := range words {
		if i+1+k >= len(toks) || !isWord(s.text, toks[i+1+k], w) {
			return false
		}
	}
	return true
}

// joinKind parses ASOF, SEQUENCED, SEMI or ANTI before a JOIN. After AS or a dot, the word is an
// identifier.
func joinKind(s *source, toks []token, i int) (int, error) {
	if i > 0 && (toks[i-1].kind == '.' || isWord(s.text, toks[i-1], "as")) {
		return 0, nil
	}
	join := i + 1
	for _, w := range []string{"left", "right", "full", "inner", "outer"} {
		if join < len(toks) && isWord(s.text, toks[join], w) {
			join++
		}
	}
	if join >= len(toks) || !isWord(s.text, toks[join], "join") {
		return 0, nil
	}
	word := toks[i]
	s.extend(toks[join].start, extension{Kind: extJoin, Start: word.start, End: word.end, Text: strings.ToLower(s.text[word.start:word.end])})
	return join - i + 1, nil
}

// pinotLimit rewrites LIMIT a, b to LIMIT b and records the offset a as an extension, outside the
// syntax tree.
func pinotLimit(s *source, toks []token, i int) (int, error) {
	if !s.pinot || i+3 >= len(toks) || toks[i+2].kind != ',' || !isCount(toks[i+1]) || !isCount(toks[i+3]) {
		return 0, nil
	}
	a, comma, b := toks[i+1], toks[i+2], toks[i+3]
	s.extend(b.start, extension{Kind: extLimitOffset, Start: a.start, End: comma.end, Text: s.text[a.start:a.end]})
	return 4, nil
}

// pinotExplain reduces EXPLAIN [IMPLEMENTATION] PLAN [options] FOR to EXPLAIN.
func pinotExplain(s *source, toks []token, i int) (int, error) {
	if !s.pinot || !s.follows(toks, i, "plan") && !s.follows(toks, i, "implementation", "plan") {
		return 0, nil
	}
	for k := i + 1; k < len(toks) && toks[k].kind == tokWord; k++ {
		switch strings.ToLower(s.text[toks[k].start:toks[k].end]) {
		case "for":
			s.blank(toks[i+1].start, toks[k].end)
			return k - i + 1, nil
		case "plan", "implementation", "with", "without", "including", "excluding", "all", "attributes":
		default:
			return 0, nil
		}
	}
	return 0, nil
}

// nullTreatment parses IGNORE NULLS or RESPECT NULLS (the default) in a window function call. The
// clause can appear before OVER or after the last argument.
func nullTreatment(s *source, toks []token, i int) (int, error) {
	over := i + 2
	if over < len(toks) && toks[over].kind == ')' {
		over++
	}
	if !s.follows(toks, i, "nulls") || over+1 >= len(toks) || !isWord(s.text, toks[over], "over") {
		return 0, nil
	}
	start, end := toks[i].start, toks[i+1].end
	if isWord(s.text, toks[i], "respect") {
		s.blank(start, end)
		return 2, nil
	}
	s.extend(toks[over+1].start, extension{Kind: extIgnoreNulls, Start: start, End: end})
	return 2, nil
}

func isCount(t token) bool { return t.kind == tokNumber || t.kind == tokParam }

// pinotOption parses the query suffix OPTION(key = value, …).
func pinotOption(s *source, toks []token, i int) (int, error) {
	if !s.pinot || i+1 >= len(toks) || toks[i+1].kind != '(' || i == 0 {
		return 0, nil
	}
	values := map[string]string{}
	k := i + 2
	for ; k < len(toks) && toks[k].kind != ')'; k++ {
		if toks[k].kind == ',' {
			continue
		}
		if k+2 >= len(toks) || toks[k].kind != tokWord || s.text[toks[k+1].start:toks[k+1].end] != "=" {
			return 0, sqlerr.New(sqlerr.SyntaxError, "OPTION requires key = value pairs").At(toks[k].start)
		}
		key := s.text[toks[k].start:toks[k].end]
		var end int
		values[key], end = s.optionValue(toks, k+2)
		k = end
	}
	if k >= len(toks) {
		return 0, sqlerr.New(sqlerr.SyntaxError, "OPTION is missing its closing parenthesis").At(toks[i].start)
	}
	s.opts = append(s.opts, optionClause{at: toks[i].start, values: values})
	s.blank(toks[i].start, toks[k].end)
	return k - i + 1, nil
}

// optionValue parses a value up to the next comma or parenthesis and also returns the index of its
// last token.
func (s *source) optionValue(toks []token, k int) (string, int) {
	last := k
	for last+1 < len(toks) && toks[last+1].kind != ',' && toks[last+1].kind != ')' {
		last++
	}
	v := s.text[toks[k].start:toks[last].end]
	if k == last && toks[k].kind == tokString && v[0] == '\'' && len(v) >= 2 {
		v = sqlquote.Unquote(v)
	}
	return v, last
}
