package remotewrite

import "errors"

// ErrNotReceiver means that a request was redirected to a GET request or returned a web page, such as a login form.
var ErrNotReceiver = errors.New("the URL is not a remote write endpoint, because it returned a web page or a redirect; check the URL and the credentials")

// ErrUnconfirmed means that the receiver of an Importer has accepted a 2.0 request without reporting counts.
var ErrUnconfirmed = errors.New("did not confirm that it stored the samples, so it is probably not a Strandline server; " +
	"to write to another database, import into Strandline and use strandline copy")

// ErrNoSummaries means that the receiver of an Importer does not support downsampled data.
var ErrNoSummaries = errors.New("the server does not support importing downsampled data")

// errOverlapStored means that a server has ignored Buffer.SkipOverlap.
var errOverlapStored = errors.New("the server did not check for overlapping samples: upgrade all nodes, or set --read-token-file")
