package sql

// chainCounter computes an upper bound on the number of tokens that can lie on one path of the
// syntax tree, without building the tree. That number also bounds the parser's recursion.
//
// Consecutive operators nest, and so do joins and set operations. Commas, AND and OR separate
// siblings. The counter may overestimate but must never underestimate, so it ignores a keyword
// wherever the grammar could read that keyword as a name.
type chainCounter struct {
	levels []chainLevel // the top level, then each open parenthesis, bracket and CASE
	sum    int          // sum of levels[i].tokens
	// joins counts the joins and set operations of the current statement. Commas, AND and OR do not
	// reset it.
	joins int
	// bodies counts BEGIN ATOMIC bodies, which nest across semicolons.
	bodies  int
	deepest int
}

type chainLevel struct {
	tokens   int // tokens since the last separator
	betweens int // BETWEEN keywords whose AND has not been seen
	isCase   bool
}

func newChainCounter() chainCounter { return chainCounter{levels: make([]chainLevel, 1, 32)} }

// open returns the number of open parentheses, brackets and CASE expressions.
func (c *chainCounter) open() int { return len(c.levels) - 1 }

func (c *chainCounter) top() *chainLevel { return &c.levels[len(c.levels)-1] }

// next counts a token. keyword is its lower-case text if it can be a keyword, and otherwise empty.
func (c *chainCounter) next(t token, keyword string) {
	switch t.kind {
	case '(', '[':
		c.levels = append(c.levels, chainLevel{})
	case ')', ']':
		// A CASE that is still open here was really a column label named "case", so discard its
		// level.
		for c.top().isCase {
			c.pop()
		}
		c.pop()
	case ';':
		if c.open() == 0 {
			c.joins = 0
		}
		c.separate()
	case ',':
		c.separate()
	case tokWord:
		c.keyword(keyword)
	}
	c.add(1)
}

// add counts tokens that extend the current chain.
func (c *chainCounter) add(tokens int) {
	c.top().tokens += tokens
	c.sum += tokens
	c.deepest = max(c.deepest, c.sum+c.joins+c.bodies)
}

func (c *chainCounter) pop() {
	if c.open() > 0 {
		c.sum -= c.top().tokens
		c.levels = c.levels[:len(c.levels)-1]
	}
}

func (c *chainCounter) separate() {
	c.sum -= c.top().tokens
	c.top().tokens = 0
}

func (c *chainCounter) keyword(w string) {
	switch w {
	case "case":
		c.levels = append(c.levels, chainLevel{isCase: true})
	case "end":
		if c.top().isCase {
			c.pop()
		}
	case "when", "then", "else", "or":
		c.separate()
	case "between":
		c.top().betweens++
	case "and":
		if c.top().betweens > 0 {
			c.top().betweens--
		} else {
			c.separate()
		}
	case "join", "union", "except", "intersect":
		c.joins++
	case "atomic":
		c.bodies++
	}
}
