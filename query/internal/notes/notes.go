package notes

import (
	"errors"
	"fmt"
	"strings"

	"github.com/prometheus/prometheus/util/annotations"

	"github.com/strandline-db/strandline/query/internal/partial"
)

// Encode renders annotations as the text that the response to a query shows.
func Encode(all annotations.Annotations, query string) ([]partial.Note, error) {
	if len(all) > partial.MaxNotes {
		return nil, fmt.Errorf("too many annotations (%d)", len(all))
	}
	var out []partial.Note
	for raw, err := range all {
		n := partial.Note{Info: errors.Is(err, annotations.PromQLInfo), Raw: raw}
		warnings, infos := annotations.Annotations{raw: err}.AsStrings(query, 0, 0)
		for _, full := range append(warnings, infos...) {
			n.Full = full
		}
		out = append(out, n)
	}
	all.AsStrings("", 0, 0) // resets the query, which rendering has stored in the annotations
	return out, nil
}

// Decode is the inverse of Encode. Of two notes with the same text, it keeps the later one.
func Decode(list []partial.Note) (out annotations.Annotations) {
	for _, n := range list {
		out.Add(&annotation{Note: n})
	}
	return out
}

// annotation is a decoded note. It has the methods that package annotations calls on its own errors.
type annotation struct {
	partial.Note
	full bool // the text includes the position in the query
}

func (a *annotation) Error() string {
	if a.full {
		return a.Full
	}
	return a.Raw
}

// Unwrap distinguishes a warning from an info annotation.
func (a *annotation) Unwrap() error {
	if a.Info {
		return annotations.PromQLInfo
	}
	return annotations.PromQLWarning
}

// Is identifies the only kind of annotation that the cache keeps.
func (a *annotation) Is(target error) bool {
	return target == annotations.PossibleNonCounterInfo && strings.HasPrefix(a.Raw, target.Error())
}

// SetQuery is called before the text is shown.
func (a *annotation) SetQuery(query string) { a.full = query != "" }

// Merge is called if there is already an annotation with the same text.
func (a *annotation) Merge(error) error { return a }
