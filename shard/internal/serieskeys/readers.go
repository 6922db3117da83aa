package serieskeys

// The readers in this file take names and values from keys without unpacking them. They require the lock of their table,
// and must not be used after Compact. The strings that they return require no lock.

// ValueReader reads the value of one label name.
type ValueReader struct {
	table    *Table
	name     string
	position uint32 // in Table.names; noName if no key has the label
	last     string // see AppendNew
}

// ValueReader returns the reader for a label name.
func (k *Table) ValueReader(name string) *ValueReader {
	return &ValueReader{table: k, name: name, position: k.byName[name]}
}

// In returns the value in a key, or "" if that lacks the label.
func (v *ValueReader) In(ref Ref) string {
	if v.position == noName {
		return ""
	}
	for r := v.table.read(ref); r.more(); {
		if n := r.next(); v.table.entries[n].name == v.position {
			return valueOf(v.table.labels[n], v.name)
		}
	}
	return ""
}

// AppendNew appends the value in a key, unless it is empty or the last one that was appended.
func (v *ValueReader) AppendNew(dst []string, ref Ref) []string {
	value := v.In(ref)
	if value == "" || value == v.last {
		return dst
	}
	v.last = value
	return append(dst, value)
}

// NameReader reads label names.
type NameReader struct {
	table *Table
	seen  []uint64 // one bit per position in Table.names
}

// NameReader returns a reader for the keys that the table has now.
func (k *Table) NameReader() *NameReader {
	seen := make([]uint64, len(k.names)/64+1)
	seen[0] = 1 << noName
	return &NameReader{k, seen}
}

// AppendNew appends the names in a key that it has not appended before.
func (v *NameReader) AppendNew(dst []string, ref Ref) []string {
	for r := v.table.read(ref); r.more(); {
		position := v.table.entries[r.next()].name
		if word, bit := &v.seen[position/64], uint64(1)<<(position%64); *word&bit == 0 {
			*word |= bit
			dst = append(dst, v.table.names[position].text)
		}
	}
	return dst
}
