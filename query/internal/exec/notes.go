package exec

import (
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/strandline-db/strandline/query/internal/footprint"
)

// note adds annotations to the result. Workers may call it concurrently. chargeNotes charges for them.
func (ev *evaluation) note(notes annotations.Annotations) {
	if len(notes) == 0 {
		return
	}
	ev.noting.Lock()
	defer ev.noting.Unlock()
	for text := range notes {
		if ev.notes[text] == nil {
			ev.noteBytes += footprint.Annotation(len(text))
		}
	}
	ev.notes.Merge(notes)
}

// chargeNotes charges for the annotations that note has added. No worker may be running.
func (ev *evaluation) chargeNotes() error { return ev.noteMemory.GrowTo(ev.noteBytes) }

// addNote adds an annotation to a set, and charges for it unless the set has it already.
func (ev *evaluation) addNote(notes *annotations.Annotations, note error) error {
	had := len(*notes)
	if len(notes.Add(note)) == had {
		return nil
	}
	return ev.charge(footprint.Annotation(len(note.Error())))
}

// collectNotes returns the annotations that fn adds, instead of adding them to the result. Of two equal
// annotations, Prometheus reports the position of the one that it evaluates last. An operator that
// evaluates its right side first must therefore add the annotations of that side last.
func (ev *evaluation) collectNotes(fn func() error) (annotations.Annotations, error) {
	outer := ev.notes
	ev.notes = nil
	defer func() { ev.notes = outer }()
	err := fn()
	return ev.notes, err
}

// stepNotes combines the annotations that a function returns at each step. Some count how often they were
// merged, so they are merged as often as in the Prometheus engine.
type stepNotes struct{ call, all annotations.Annotations }

// add adds those of the next step, and returns the memory of the new ones.
func (n *stepNotes) add(notes annotations.Annotations) (bytes int) {
	for text := range notes {
		if n.call[text] == nil {
			bytes += footprint.Annotation(len(text))
		}
	}
	n.all.Merge(n.call.Merge(notes))
	return bytes
}
