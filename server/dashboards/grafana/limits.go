package grafana

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/dashboards"
)

const (
	// maxObjects limits the JSON objects of a file, each of which uses hundreds of bytes of memory.
	maxObjects = 200_000
	// objectSize is what size counts for an object in addition to its contents, in bytes.
	objectSize = 32
	// panelWork is what converting and placing a panel is charged, in bytes.
	panelWork = 1 << 10
	// maxExportWork limits an export, in bytes that are compared or written.
	maxExportWork = 16 << 20
	// maxName is the length in bytes beyond which a string is not a plausible name, number or
	// duration. Such strings can be read once for each of thousands of queries or overrides.
	maxName = 256
)

var errTooComplex = errors.New("the dashboard is too complex to convert, or the result would be larger than 1 MiB: split it, or use fewer queries, overrides, variables and links")

// budget limits the work of one conversion, in which a short input can refer to a long one many times.
type budget struct {
	work    int // bytes left; negative once the budget is exceeded
	regexps query.RegexpBudget
}

// charge subtracts n bytes and reports whether the work may be done.
func (b *budget) charge(n int) bool {
	if b.work >= 0 {
		b.work -= n
	}
	return b.work >= 0
}

// compile returns nil if a pattern is invalid or exceeds the budget.
func (b *budget) compile(pattern string) *regexp.Regexp {
	re, err := b.regexps.Compile(pattern)
	if errors.Is(err, query.ErrTooExpensive) {
		b.work = -1
	}
	return re
}

// err returns an error if the budget is exceeded, in which case the result is incomplete.
func (b *budget) err() error {
	if b.work < 0 {
		return fmt.Errorf("%w: %w", dashboards.ErrBadDashboard, errTooComplex)
	}
	return nil
}

// short truncates a string to maxName bytes.
func short(s string) string {
	if len(s) <= maxName {
		return s
	}
	return strings.ToValidUTF8(s[:maxName], "") + "..."
}

// noteList collects up to maxNotes distinct notes.
type noteList struct {
	notes []dashboards.Note
	noted map[dashboards.Note]bool
}

func newNoteList() noteList {
	return noteList{notes: []dashboards.Note{}, noted: map[dashboards.Note]bool{}}
}

// note records something that is omitted or displayed differently. The panel may be empty.
func (l *noteList) note(panel, format string, args ...any) {
	if len(l.notes) > maxNotes {
		return
	}
	for i, arg := range args {
		if s, ok := arg.(string); ok {
			args[i] = short(s)
		}
	}
	l.add(panel, fmt.Sprintf(format, args...))
}

// add records a note whose length the caller has limited.
func (l *noteList) add(panel, text string) {
	n := dashboards.Note{Panel: short(panel), Text: text}
	if len(l.notes) > maxNotes || l.noted[n] {
		return
	}
	if len(l.notes) == maxNotes {
		n = dashboards.Note{Text: "further notes are omitted"}
	}
	l.noted[n] = true
	l.notes = append(l.notes, n)
}

// exportWork estimates the part of an export that grows with the product of two lists.
func exportWork(d *dashboards.Dashboard) int {
	work, names, values := 0, 0, 0
	for i := range d.Variables {
		v := &d.Variables[i]
		names += len(v.Name) + len("&${:queryparam}")
		values = max(values, totalLength(v.Values))
		for _, list := range [][]string{v.Values, v.Default} {
			for _, value := range list {
				work += len(v.Name) + len(v.Texts[value])
			}
		}
	}
	for i := range d.Variables {
		work += strings.Count(d.Variables[i].Query+d.Variables[i].Match, "$") * values / 16
	}
	links := len(d.Links)
	for i := range d.Rows {
		for j := range d.Rows[i].Panels {
			p := &d.Rows[i].Panels[j]
			work += panelExportWork(p)
			links += len(p.Links)
			for k := range p.Overrides {
				links += len(p.Overrides[k].Links)
			}
			for k := range p.Queries {
				work += strings.Count(p.Queries[k].Expr, "$") * values / 16
			}
		}
	}
	return work + links*names // A link to a dashboard passes on every variable.
}

func panelExportWork(p *dashboards.Panel) int {
	queries, overrides := len(p.Queries), len(p.Overrides)
	work := panelWork/4*(queries+overrides) + (queries+1)*overrides*(len(p.Transformations)+1)
	for i := range p.Transformations {
		t := &p.Transformations[i]
		columns, longest := totalLength(t.Include)+totalLength(t.Exclude)+totalLength(t.Order)+objectSize, 0
		for from, to := range t.Rename {
			columns, longest = columns+len(from)+objectSize, max(longest, len(to))
		}
		work += queries*columns + overrides*longest + len(t.Exclude)*(columns/objectSize+queries)
	}
	return work
}

// totalLength returns the approximate memory of a list of strings, in bytes.
func totalLength(list []string) int {
	n := len(list) * objectSize
	for _, s := range list {
		n += len(s)
	}
	return n
}
