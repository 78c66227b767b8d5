package index

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/segment"
)

func TestBuildersStopWithinOneDocument(t *testing.T) {
	const items, limit = 100_000, 1 << 20
	array, words := []byte("["+strings.Repeat("1,", items)+"1]"), []byte{}
	for i := range items {
		words = fmt.Appendf(words, "w%d ", i)
	}
	json, text := NewJSONBuilder(segment.JSONOptions{}), NewTextBuilder()
	json.MaxBytes, text.MaxBytes = limit, limit
	if err := json.Add(array); !errors.Is(err, ErrIndexTooLarge) || json.terms > limit/termBytes {
		t.Errorf("JSON: got %v after %d terms", err, json.terms)
	}
	json = NewJSONBuilder(segment.JSONOptions{})
	json.MaxBytes = limit
	if err := json.Add([]byte("{" + strings.Repeat(`"":0,`, items) + `"":0}`)); !errors.Is(err, ErrIndexTooLarge) {
		t.Errorf("JSON object with repeated keys: got %v", err)
	}
	text.Add(0, text.Words(words))
	if _, err := text.Append(nil); !errors.Is(err, ErrIndexTooLarge) || len(text.words) > limit/termBytes {
		t.Errorf("text: got %v after %d words", err, len(text.words))
	}
}
