package wire

const markByte = 0xff

func PutMark(token string, names ...string) []byte {
	b := PutBytes([]byte{markByte}, token)
	for _, name := range names {
		b = PutBytes(b, name)
	}
	return b
}

func IsMark(data []byte) bool { return len(data) > 0 && data[0] == markByte }

func ParseMark(data []byte) (token string, names []string, err error) {
	d := Decode(data[1:])
	token = string(d.Bytes())
	for len(d.B) > 0 && !d.Bad {
		names = append(names, string(d.Bytes()))
	}
	return token, names, d.End()
}
