package api

import (
	"cmp"
	"net/http"

	"github.com/munnerz/goautoneg"
	"github.com/prometheus/common/expfmt"
	commonmodel "github.com/prometheus/common/model"
)

// federationFormat returns the format and the escaping of names that Prometheus' /federate chooses for an Accept header.
//
// Prometheus 3 allows UTF-8 names only in the clauses of newer formats, which federation does not offer. The escaping of
// a clause therefore also applies to those with a lower weight, although expfmt reads only that of the matching one.
func federationFormat(accept string) expfmt.Format {
	format := expfmt.NegotiateAccept(http.Header{"Accept": {accept}},
		expfmt.NewFormat(expfmt.TypeProtoDelim), expfmt.NewFormat(expfmt.TypeProtoText),
		expfmt.NewFormat(expfmt.TypeProtoCompact), expfmt.NewFormat(expfmt.TypeTextPlain))
	chosen := goautoneg.ParseAccept(string(format))[0]
	version := chosen.Params["version"]

	for _, clause := range goautoneg.ParseAccept(accept) {
		if scheme, err := commonmodel.ToEscapingScheme(clause.Params[commonmodel.EscapingKey]); err == nil {
			format = format.WithEscapingScheme(scheme)
		}

		isChosen := clause.SubType == chosen.SubType && cmp.Or(clause.Params["version"], version) == version
		if isChosen {
			break
		}
	}
	return format
}
