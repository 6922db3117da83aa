package ingest

import (
	"encoding/binary"
	"math/bits"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
)

// cursor is a position in a line, with the labels before it. The scanners of all text formats embed it. Their results refer to
// the line or to the cursor, and are valid until the next line.
type cursor struct {
	text string
	at   int // in text

	labels []labels.Label
	// rewritten has the strings that differ from their text, for example because of escape sequences. When it grows, earlier
	// strings stay valid in the previous array.
	rewritten []byte
}

// start moves to the start of a new line.
func (c *cursor) start(text string) {
	const usualLabels = 16

	c.text = text
	c.at = 0
	c.rewritten = c.rewritten[:0]
	c.labels = c.labels[:0]
	if c.labels == nil {
		c.labels = make([]labels.Label, 0, usualLabels)
	}
}

func (c *cursor) addLabel(name, value string) {
	c.labels = append(c.labels, labels.Label{Name: name, Value: value})
}

func (c *cursor) atEnd() bool { return c.at >= len(c.text) }

func (c *cursor) rest() string { return c.text[c.at:] }

// peek returns the next byte, or 0 at the end.
func (c *cursor) peek() byte { return byteAt(c.text, c.at) }

// byteAt returns text[i], or 0 at the end.
func byteAt(text string, i int) byte {
	if uint(i) < uint(len(text)) {
		return text[i]
	}
	return 0
}

// skip consumes a byte if it is the next one.
func (c *cursor) skip(b byte) bool {
	if uint(c.at) < uint(len(c.text)) && c.text[c.at] == b {
		c.at++
		return true
	}
	return false
}

// take consumes the bytes up to a position.
func (c *cursor) take(end int) string {
	taken := c.text[c.at:end]
	c.at = end
	return taken
}

// The searches below test eight bytes at a time. In a mask, the high bit of the first matching byte is set, and that of no
// earlier byte. Unlike strings.IndexAny, they are fast for the few bytes of a label.
const (
	eachByte = 0x0101010101010101
	highBits = 0x80 * eachByte
)

// wordAt returns the eight bytes from text[i] on, with zeros after the end of the text.
func wordAt(text string, i int) uint64 {
	if i+8 <= len(text) {
		return binary.LittleEndian.Uint64(model.KeyBytes(text)[i : i+8])
	}

	var w uint64
	for k := len(text) - 1; k >= i; k-- {
		w = w<<8 | uint64(text[k])
	}
	return w
}

// below returns a mask of the ASCII bytes of a word that are less than b. It can also have bytes that are not ASCII.
func below(w uint64, b byte) uint64 { return w - uint64(b)*eachByte }

// equalTo is like below for the bytes that equal b.
func equalTo(w uint64, b byte) uint64 { return below(w^uint64(b)*eachByte, 1) }

// firstIn returns the position of the first byte of a mask that is not empty.
func firstIn(mask uint64) int { return bits.TrailingZeros64(mask) / 8 }

// endOfString returns the position of the quote that closes the one at text[start], or the length of the text. A backslash
// escapes any byte but a line feed. isLiteral is false if the string has a backslash or a control character.
func endOfString(text string, start int) (end int, isLiteral bool) {
	isLiteral = true
	for i := start + 1; i < len(text); {
		w := wordAt(text, i)
		mask := (equalTo(w, '"') | equalTo(w, '\\') | below(w, ' ')) &^ w & highBits
		if mask == 0 {
			i += 8
			continue
		}

		i += firstIn(mask)
		c := byteAt(text, i)
		if c == '"' {
			return i, isLiteral
		}

		isLiteral = false
		i++
		if c == '\\' {
			if byteAt(text, i) == '\n' {
				break
			}
			i++
		}
	}
	return len(text), false
}

func isDigit(c byte) bool { return c-'0' <= 9 }
