package partial

import (
	"encoding/binary"
	"math/rand/v2"
	"slices"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/wal/varint"
)

// A numbered response refers to the labels of its groups and candidates by their numbers in a dictionary, and contains
// only the entries that the querying node lacks. A dictionary only grows. The evaluating node continues one only if
// the request reports exactly its length, and otherwise starts a new one with another epoch. A lost response, a
// restart or an eviction on either side therefore only causes the labels to be sent again.

// DictionaryID identifies the contents of a dictionary.
type DictionaryID struct {
	Epoch uint64 // random, and never 0
	Len   int
}

// reference identifies the labels of a group or a series without a comparison.
type reference struct {
	// id is set on the evaluating node, by Fold.AddSelected. It is the fingerprint of the first series. The labels are
	// then set only if the dictionary lacks them.
	id uint64
	// entry is set on the querying node, by ReceivedLabels.Parse.
	entry *entry
}

// entry is an immutable entry of a dictionary.
type entry struct {
	labels, stored labels.Labels
	key            []byte // of labels
	fingerprint    uint64 // of key
}

// entryBytes is the memory of an entry without its labels and its key.
const entryBytes = 96

func (r reference) key(ls labels.Labels) []byte {
	if r.entry != nil {
		return r.entry.key
	}
	return model.AppendKey([]byte{}, ls)
}

func (r reference) fingerprint(ls labels.Labels) uint64 {
	if r.entry != nil {
		return r.entry.fingerprint
	}
	return model.Fingerprint(r.key(ls))
}

// Key returns the labels of a decoded group as a canonical key, which must not be modified.
func (p *Points) Key() []byte { return p.ref.key(p.Labels) }

// Fingerprint returns the model.Fingerprint of Key.
func (p *Points) Fingerprint() uint64 { return p.ref.fingerprint(p.Labels) }

// Key returns the labels of a decoded series as a canonical key, which must not be modified.
func (s *Series) Key() []byte { return s.ref.key(s.Labels) }

// Fingerprint returns the model.Fingerprint of Key.
func (s *Series) Fingerprint() uint64 { return s.ref.fingerprint(s.Labels) }

// SentLabels is the state that the evaluating node keeps for one repeated fragment of one querying node. The zero value is
// empty. It is not safe for concurrent use.
type SentLabels struct {
	// MaxBytes is the size at which it stops growing. Labels that do not fit are sent every time.
	MaxBytes int64

	id      DictionaryID
	numbers map[uint64]int    // by reference.id
	groups  map[uint64]uint64 // the fingerprint of the group, by that of a series
	series  int               // lookups in groups during the current evaluation
}

// mapEntryBytes is the approximate memory of an entry in the maps of SentLabels.
const mapEntryBytes = 36

// Bytes returns the memory usage.
func (s *SentLabels) Bytes() int64 { return mapEntryBytes * int64(len(s.numbers)+len(s.groups)) }

// Begin must be called before each evaluation. It starts a new dictionary unless the request has the current one.
func (s *SentLabels) Begin(r *Request) {
	if s.numbers == nil || !slices.Contains(r.Known, s.id) {
		s.id = DictionaryID{Epoch: rand.Uint64() | 1}
		s.numbers = map[uint64]int{}
	}
	if s.groups == nil {
		s.groups = map[uint64]uint64{}
	}
	s.series = 0
}

// Append encodes the response to a numbered request.
func (s *SentLabels) Append(dst []byte, a *Answer, op Op) []byte {
	if a.Unfit != "" || !a.Extended {
		return a.Append(dst, op)
	}
	known := s.id.Len
	var added []byte
	body := a.append(nil, op, func(dst []byte, ref reference, ls, stored labels.Labels) []byte {
		start, id := len(added), ref.id
		if id == 0 {
			added = putLabels(putLabels(added, ls), stored)
			id = model.Fingerprint(added[start:])
			added = added[:start]
		}
		number, found := s.numbers[id]
		if !found {
			added = putLabels(putLabels(added, ls), stored)
			number = s.add(id)
		}
		return putUvarint(dst, uint64(number))
	})
	dst = binary.LittleEndian.AppendUint64(append(dst, numberedVersion), s.id.Epoch)
	dst = putUvarint(putUvarint(dst, uint64(known)), uint64(s.id.Len-known))
	s.prune(len(a.Groups) + len(a.Candidates))
	return slices.Concat(dst, added, body)
}

// add returns the number of a new entry.
func (s *SentLabels) add(id uint64) int {
	if s.Bytes() < s.MaxBytes {
		s.numbers[id] = s.id.Len
	}
	s.id.Len++
	return s.id.Len - 1
}

// prune drops the maps of which an evaluation has used less than about 80%, because series have ended. The next
// evaluation rebuilds them.
func (s *SentLabels) prune(usedEntries int) {
	const tolerated = 64
	if s.id.Len > usedEntries+usedEntries/4+tolerated {
		s.numbers = nil
	}
	if len(s.groups) > s.series+s.series/4+tolerated {
		s.groups = nil
	}
}

// ReceivedLabels is the state that the querying node keeps for one repeated fragment: the dictionary of each node. The zero
// value is empty. It is not safe for concurrent use.
type ReceivedLabels struct{ dictionaries []*dictionary }

type dictionary struct {
	epoch   uint64
	entries []*entry
	bytes   int64
}

// Bytes returns the memory usage.
func (r *ReceivedLabels) Bytes() (n int64) {
	for _, d := range r.dictionaries {
		n += d.bytes
	}
	return n
}

// Known returns the value of Request.Known.
func (r *ReceivedLabels) Known() []DictionaryID {
	known := make([]DictionaryID, len(r.dictionaries))
	for i, d := range r.dictionaries {
		known[i] = DictionaryID{d.epoch, len(d.entries)}
	}
	return known
}

// Parse is ParseAnswer for the responses of all nodes to a request, which may be numbered. It keeps only the
// dictionaries that they use.
func (r *ReceivedLabels) Parse(memory *budget.Meter, responses [][]byte, req *Request, maxPoints int) ([]*Answer, error) {
	earlier := r.dictionaries
	r.dictionaries = nil
	answers := make([]*Answer, len(responses))
	for i, b := range responses {
		d := &decoder{Reader: varint.Reader{B: b}}
		var err error
		if len(b) > 0 && b[0] == numberedVersion {
			if d.dictionary, err = d.extendDictionary(memory, earlier, req); err != nil {
				return nil, err
			}
			r.dictionaries = append(r.dictionaries, d.dictionary)
		}
		if answers[i], err = d.answer(memory, req.Op, req.Steps(), maxPoints); err != nil {
			return nil, err
		}
	}
	return answers, nil
}

// extendDictionary reads the start of a numbered response, and returns its dictionary.
func (d *decoder) extendDictionary(memory *budget.Meter, earlier []*dictionary, req *Request) (*dictionary, error) {
	d.Byte()
	out := &dictionary{epoch: d.uint64()}
	if i := slices.IndexFunc(earlier, func(x *dictionary) bool { return x.epoch == out.epoch }); i >= 0 {
		out = earlier[i]
	}
	if d.Uvarint() != uint64(len(out.entries)) {
		return nil, ErrMalformed
	}
	stored := req.StoredLabels()
	for n := d.Uvarint(); n > 0 && !d.Bad; n-- {
		e := &entry{key: append([]byte{}, d.key()...), stored: d.labels()}
		e.labels = model.KeyLabels(e.key)
		e.fingerprint = model.Fingerprint(e.key)
		if e.stored.IsEmpty() && req.Op.hasCandidates() {
			e.stored = stored(e.labels)
		}
		if err := memory.Add(entryBytes + len(e.key)); err != nil { // the labels are charged with their group
			return nil, err
		}
		out.entries = append(out.entries, e)
		out.bytes += entryBytes + int64(len(e.key)) + int64(e.labels.ByteSize()+e.stored.ByteSize())
	}
	if d.Bad {
		return nil, ErrMalformed
	}
	return out, nil
}

// labelsEncoder appends the labels of a group or a series, and those of the stored series that it comes from.
type labelsEncoder func(dst []byte, ref reference, ls, stored labels.Labels) []byte

// putBothLabels is the labelsEncoder for messages without a dictionary.
func putBothLabels(dst []byte, _ reference, ls, stored labels.Labels) []byte {
	return putLabels(putLabels(dst, ls), stored)
}

// bothLabels reads the output of a labelsEncoder.
func (d *decoder) bothLabels() (ref reference, ls, stored labels.Labels) {
	if d.dictionary == nil {
		return reference{}, d.labels(), d.labels()
	}
	number := d.Uvarint()
	if number >= uint64(len(d.dictionary.entries)) {
		d.Fail()
		return reference{}, labels.EmptyLabels(), labels.EmptyLabels()
	}
	e := d.dictionary.entries[number]
	return reference{entry: e}, e.labels, e.stored
}
