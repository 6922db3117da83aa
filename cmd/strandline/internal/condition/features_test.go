package condition_test

// The tests and the generated files must also cover the conditions that features declare in their own packages.
import _ "github.com/strandline-db/strandline/cmd/strandline/app"
