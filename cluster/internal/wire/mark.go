package wire

// markByte starts a mark. No payload of the engine starts with it.
const markByte = 0xff

// PutMark encodes a mark: a log entry at which the named replicas hash their data. See ../../repair_marks.go.
func PutMark(token string, names ...string) []byte {
	b := PutBytes([]byte{markByte}, token)
	for _, name := range names {
		b = PutBytes(b, name)
	}
	return b
}

// IsMark reports whether a log entry is a mark.
func IsMark(data []byte) bool { return len(data) > 0 && data[0] == markByte }

// ParseMark decodes an entry for which IsMark is true.
func ParseMark(data []byte) (token string, names []string, err error) {
	d := Decode(data[1:])
	token = string(d.Bytes())
	for len(d.B) > 0 && !d.Bad {
		names = append(names, string(d.Bytes()))
	}
	return token, names, d.End()
}
