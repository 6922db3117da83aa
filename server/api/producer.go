package api

import (
	"io"
	"iter"
)

// producer writes a response in pieces, and stops at the first error. It may reuse a piece after write returns.
type producer func(write func([]byte) error) error

// piecesOf yields the pieces that p writes, and then its error if there is one.
func piecesOf(p producer) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		stopped := false
		err := p(func(piece []byte) error {
			stopped = stopped || !yield(piece, nil)
			if stopped {
				return io.ErrClosedPipe
			}
			return nil
		})
		if err != nil && !stopped {
			yield(nil, err)
		}
	}
}

// producerOf is the inverse of piecesOf.
func producerOf(pieces iter.Seq2[[]byte, error]) producer {
	return func(write func([]byte) error) error {
		for piece, err := range pieces {
			if err == nil {
				err = write(piece)
			}
			if err != nil {
				return err
			}
		}
		return nil
	}
}

// batched joins the small pieces of p, up to pieceBytes. Sending a piece requires a system call, which takes longer than
// encoding a short series.
func batched(p producer) producer {
	return func(write func([]byte) error) error {
		var batch []byte
		flush := func() error {
			if len(batch) == 0 {
				return nil
			}
			piece := batch
			batch = batch[:0]
			return write(piece)
		}

		err := p(func(piece []byte) error {
			if len(batch)+len(piece) > pieceBytes {
				if err := flush(); err != nil {
					return err
				}
			}
			if len(piece) > pieceBytes {
				return write(piece)
			}
			batch = append(batch, piece...)
			return nil
		})
		if err != nil {
			return err
		}
		return flush()
	}
}
