package main

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"
	"golang.org/x/crypto/bcrypt"
	"golang.org/x/term"
)

func newHashPassword() *cobra.Command {
	return &cobra.Command{
		Use:   "hash-password",
		Short: "Print the password-hash of a user for the configuration file",
		Long: `Print the bcrypt hash of a password, for the password-hash of an entry in users. On a terminal, the command prompts
for the password. Otherwise, it reads the first line of standard input.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			password, err := readPassword(cmd)
			if err != nil {
				return err
			}
			if len(password) == 0 {
				return errors.New("the password is empty")
			}

			hash, err := bcrypt.GenerateFromPassword(password, bcrypt.DefaultCost)
			if err != nil {
				return err
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s\n", hash)
			return err
		},
	}
}

// readPassword returns the first line of the input. A terminal does not show it, so the user must type it twice.
func readPassword(cmd *cobra.Command) ([]byte, error) {
	file, isFile := cmd.InOrStdin().(*os.File)
	if !isFile || !term.IsTerminal(int(file.Fd())) {
		lines := bufio.NewScanner(cmd.InOrStdin())
		lines.Scan()
		return lines.Bytes(), lines.Err()
	}

	var entries [][]byte
	for _, prompt := range []string{"Password: ", "Repeat the password: "} {
		cmd.PrintErr(prompt)
		entry, err := term.ReadPassword(int(file.Fd()))
		cmd.PrintErrln()
		if err != nil {
			return nil, err
		}
		entries = append(entries, entry)
	}

	if !bytes.Equal(entries[0], entries[1]) {
		return nil, errors.New("the passwords differ")
	}
	return entries[0], nil
}
