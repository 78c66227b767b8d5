package textfn

import (
	"strconv"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/query/regex"
)

// No pattern is compiled after the searches, so only their growth can clear the cache.
func TestRegexpCacheLimitCoversAutomata(t *testing.T) {
	const pairs = 140
	var patterns []*regex.Regexp
	for i := range 4 {
		re, err := CompileRegexp(nil, strconv.Itoa(i)+strings.Repeat("a[ab]", pairs)+"(x|y)*", "")
		if err != nil {
			t.Fatal(err)
		}
		patterns = append(patterns, re)
	}
	total := 0
	for i, re := range patterns {
		if found, err := re.Find([]byte(strconv.Itoa(i)+strings.Repeat("aa", pairs)+"x"), 0, make([]int, 4), nil); !found || err != nil {
			t.Fatalf("pattern %d: found is %t, error %v", i, found, err)
		}
		total += re.Bytes()
	}
	regexps.Lock()
	defer regexps.Unlock()
	if cached := cachedRegexpBytes(); total <= maxRegexpBytes || cached > maxRegexpBytes {
		t.Errorf("the patterns have grown to %d bytes, and the cache holds %d", total, cached)
	}
}
