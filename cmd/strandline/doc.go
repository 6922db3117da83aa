// Command strandline is the Strandline server and its command-line tools. Each subcommand has a file
// of the same name. The server itself is in package [github.com/strandline-db/strandline/cmd/strandline/app];
// import, copy and compare are in internal/migrate, and all commands call the HTTP API through internal/client.
// This package adds flags, output, signal handling and the exit status.
package main
