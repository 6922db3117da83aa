package index

import (
	"cmp"
	"slices"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/internal/postings"
)

// compressedSource is a Source whose postings are compressed, as in the head. Select searches such lists instead of
// decoding them, so that a long one adds little to the cost of a selective query. The caller owns the result of All.
type compressedSource interface {
	// List is like Source.Postings.
	List(name, value string) postings.List
	// ListOfName is like Source.Has, but only succeeds if all series have the label.
	ListOfName(name string) (_ postings.List, allHave bool)
}

// compressedOf returns the compressed postings of a source, or nil.
func compressedOf(src Source) compressedSource {
	if c, ok := src.(cancelable); ok {
		src = c.Source
	}
	compressed, _ := src.(compressedSource)
	return compressed
}

// list returns the term's series if they are one list of src, which may be nil.
func (t *term) list(src compressedSource) (_ postings.List, ok bool) {
	switch {
	case src == nil:
	case t.isName():
		return src.ListOfName(t.name)
	case t.isOneValue():
		return src.List(t.name, t.values[0]), true
	}
	return postings.List{}, false
}

// selectEqualCompressed is selectEqual for compressed postings.
func selectEqualCompressed(src compressedSource, matchers []*labels.Matcher) []uint32 {
	lists := make([]postings.List, 0, postings.UsualLists)
	for _, m := range matchers {
		list := src.List(m.Name, m.Value)
		if list.Len() == 0 {
			return nil
		}
		lists = append(lists, list)
	}
	return postings.Intersect(nil, lists)
}

// intersectCompressed returns a new slice with those of ids that are in all lists. It overwrites ids if owned is true.
func intersectCompressed(ids []uint32, owned bool, lists []postings.List) []uint32 {
	slices.SortFunc(lists, func(a, b postings.List) int { return cmp.Compare(a.Len(), b.Len()) })

	buf := ids
	if !owned {
		buf = nil
	}
	for i := range lists {
		ids = lists[i].AppendCommon(buf[:0], ids)
		buf = ids
	}
	return slices.Clone(ids) // a selection is charged for the capacity
}

// appendPostings appends the series that have a label to dst.
func appendPostings(dst []uint32, src Source, name, value string) ([]uint32, error) {
	if compressed := compressedOf(src); compressed != nil {
		list := compressed.List(name, value)
		return list.AppendTo(dst), nil
	}

	ids, err := src.Postings(name, value)
	return append(dst, ids...), err
}
