package assign

import (
	"encoding/base64"
	"encoding/binary"
	"errors"
	"slices"
)

// historyLength is the number of versions of a list that a node keeps as bases for deltas. It allows for a lost
// report, and for a new leader whose own list is slightly behind.
const historyLength = 3

var errInvalidDelta = errors.New("the changes in a report do not match the list that the leader has")

// delta leads from one version of a list to another. See FORMAT.md.
type delta struct {
	Digest uint64  // of the result
	Full   bool    `json:",omitempty"` // the base is the empty list instead of the requested one
	Add    entries `json:",omitempty"`
	Remove entries `json:",omitempty"`
}

func fullDelta(l list) *delta { return &delta{Digest: l.digest, Full: true, Add: l.entries} }

// apply returns the new version of a list.
func (d *delta) apply(base list) (list, error) {
	if d.Full {
		base = list{}
	}
	l := newList(base.entries.without(d.Remove, compareEntries).merge(d.Add))
	if l.digest != d.Digest {
		return list{}, errInvalidDelta
	}
	return l, nil
}

// MarshalText implements encoding.TextMarshaler.
func (s entries) MarshalText() ([]byte, error) {
	b := make([]byte, 0, len(s)*entrySize)
	for _, e := range s {
		b = e.appendTo(b)
	}
	return base64.StdEncoding.AppendEncode(nil, b), nil
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (s *entries) UnmarshalText(text []byte) error {
	b, err := base64.StdEncoding.AppendDecode(nil, text)
	if err != nil {
		return err
	}
	if len(b)%entrySize != 0 {
		return errors.New("a list ends with an incomplete entry")
	}
	*s = make(entries, 0, len(b)/entrySize)
	for e := range slices.Chunk(b, entrySize) {
		*s = append(*s, entry{binary.LittleEndian.Uint64(e), binary.LittleEndian.Uint64(e[8:])})
	}
	return nil
}

// history has the recent versions of one of this node's lists, newest first.
type history [historyLength]list

// add makes l the newest version.
func (h *history) add(l list) {
	if l.digest != h[0].digest {
		copy(h[1:], h[:])
		h[0] = l
	}
}

// since returns the delta from the version with a digest to the newest one, or nil if they are the same. It is a full
// delta if that version is unknown, or if that is smaller.
func (h *history) since(digest uint64) *delta {
	newest := h[0]
	if digest == newest.digest {
		return nil
	}
	i := slices.IndexFunc(h[:], func(l list) bool { return l.digest == digest })
	if i < 0 {
		return fullDelta(newest)
	}
	d := &delta{Digest: newest.digest, Add: newest.entries.without(h[i].entries, compareEntries), Remove: h[i].entries.without(newest.entries, compareEntries)}
	if len(d.Add)+len(d.Remove) >= len(newest.entries) {
		return fullDelta(newest)
	}
	return d
}
