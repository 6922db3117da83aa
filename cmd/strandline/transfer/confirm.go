package transfer

import (
	"errors"

	"github.com/golang/snappy"
)

var errUnconfirmed = errors.New("did not confirm that it stored the samples, so it is probably not a Strandline server; " +
	"to write to another database, import into Strandline and use strandline copy")

// Confirm returns an error if the server's responses are no evidence for Stored. It must follow Flush.
//
// A response to remote write 1.0 has no counts, and VictoriaMetrics responds with 204 even if it discards all samples.
// Confirm recognizes such a server because it also accepts an empty 2.0 request without reporting counts.
func (s *Sender) Confirm() error {
	if s.Stored() == 0 {
		return nil
	}
	if err := s.postWithRetries(snappy.Encode(nil, nil), &request{v2: true}); errors.Is(err, errUnconfirmed) {
		return err
	}
	return nil
}
