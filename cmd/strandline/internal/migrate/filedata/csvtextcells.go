package filedata

import (
	"bufio"
	"bytes"
	"io"
	"strings"
)

// cellState is the position of a byte in a CSV cell.
type cellState int

const (
	cellStart cellState = iota
	cellPlain
	cellQuoted
	cellAfterQuote // the quote ends the cell, unless another follows
)

// textCellReader turns cells such as ="007", which keep Excel from converting a text, into ordinary quoted cells.
// A csv.Reader would reject them.
type textCellReader struct {
	in        *bufio.Reader
	delimiter byte
	state     cellState
}

func newTextCellReader(in io.Reader, delimiter rune) *textCellReader {
	return &textCellReader{in: bufio.NewReader(in), delimiter: byte(delimiter)}
}

// Read implements io.Reader.
func (r *textCellReader) Read(p []byte) (kept int, err error) {
	n, err := r.in.Read(p)

	// Without quotes, no cell is changed, and only the last line determines the state.
	if r.state != cellQuoted && bytes.IndexByte(p[:n], '"') < 0 {
		kept = max(0, bytes.LastIndexByte(p[:n], '\n'))
	}

	for i := kept; i < n; i++ {
		c := p[i]
		if c == '=' && r.state == cellStart {
			next := p[i+1 : n]
			if len(next) == 0 && err == nil {
				next, err = r.in.Peek(1)
			}
			if len(next) > 0 && next[0] == '"' {
				continue
			}
		}
		r.advance(c)
		p[kept] = c
		kept++
	}
	return kept, err
}

func (r *textCellReader) advance(c byte) {
	switch {
	case r.state == cellQuoted:
		if c == '"' {
			r.state = cellAfterQuote
		}
	case c == r.delimiter || c == '\n':
		r.state = cellStart
	case c == '"' && r.state != cellPlain:
		r.state = cellQuoted
	case c != ' ' || r.state != cellStart:
		r.state = cellPlain
	}
}

// unwrapText returns the text of a cell that is ="007" after unquoting, and any other cell unchanged.
func unwrapText(cell string) string {
	if len(cell) < 3 || cell[0] != '=' || cell[1] != '"' || strings.IndexByte(cell[2:], '"') != len(cell)-3 {
		return cell
	}
	return cell[2 : len(cell)-1]
}
