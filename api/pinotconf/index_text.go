package pinotconf

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// readTextIndex reads the object that configures a text index.
func (r *tableReader) readTextIndex(o *object, column string) {
	if !o.boolean("disabled", false) {
		r.addColumn(&r.cfg.Indexing.Text, column)
	}
	o.ignore("fst", "rawValue", "queryCache", "useANDForMultiTermQueries", "stopWordsInclude", "stopWordsExclude",
		"luceneUseCompoundFile", "luceneMaxBufferSizeMB", "luceneAnalyzerClass", "luceneAnalyzerClassArgs",
		"luceneAnalyzerClassArgTypes", "luceneQueryParserClass", "enablePrefixSuffixMatchingInPhraseQueries",
		"reuseMutableIndex", "luceneNRTCachingDirectoryMaxBufferSizeMB", "useLogByteSizeMergePolicy", "docIdTranslatorMode",
		"caseSensitive", "storeInSegmentFile")
	o.done()
}

// addFST implements Pinot's FST index with a dictionary. Dictionaries are sorted, so the prefix of
// a LIKE pattern or regexp maps to a range of dictionary entries and needs no automaton.
func (r *tableReader) addFST(o *object, key, column string) {
	r.addColumn(&r.cfg.Indexing.FST, column)
	o.warn(key, "no separate FST index is built for column %q, because its sorted dictionary supports the same queries", column)
}

func (v *validator) fstIndexes(ix *schema.IndexingConfig) {
	const path = "tableIndexConfig.fstIndexColumns"
	for _, n := range ix.FST {
		i := v.schema.Index(n)
		switch {
		case i >= 0 && !schema.IsString(v.schema.Fields[i].Type):
			v.fail("%s: %q has type %s, but an FST index requires STRING", path, n, schema.DataTypeName(v.schema.Fields[i].Type))
		case slices.Contains(ix.NoDictionary, n):
			v.fail("%s: %q has no dictionary (noDictionaryColumns), but an FST index requires one", path, n)
		}
	}
}
