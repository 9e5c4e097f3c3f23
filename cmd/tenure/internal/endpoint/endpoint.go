package endpoint

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/internal/drivers/textfile"
	"github.com/tenure-go/tenure/internal/drivers/tlsfiles"
)

// Endpoint holds the flags that say how to reach one cluster.
type Endpoint struct {
	Name, defaultPort         string
	hosts, user, passwordFile string
	tls                       bool
	ca, cert, key, serverName string
	sasl                      string     // Only Kafka has it.
	oauth                     oauthFlags // The same.

	options     Options
	credentials *credentials      // Nil before the first connection.
	streams     map[string][]byte // The files that can be read only once, by path. It is constant once credentials is set.
}

// Options holds what the endpoints of one invocation share.
type Options struct {
	Sources console.Sources
	Notice  func(format string, args ...any)
	AtExit  func(func())
	// Shell is supervisor.Shell.
	Shell func(ctx context.Context, script string, stdout io.Writer) error
	// Dial replaces TCP, so that tests can run in virtual time. It is nil outside tests, and Kafka's TLS does not use it.
	Dial DialFunc
}

const cassandraName, kafkaName = "cassandra", "kafka"

// NewCassandra returns the endpoint of the flags that start with --cassandra.
func NewCassandra(o Options) *Endpoint {
	return &Endpoint{Name: cassandraName, defaultPort: "9042", options: o}
}

// NewKafka returns the endpoint of the flags that start with --kafka.
func NewKafka(o Options) *Endpoint {
	return &Endpoint{Name: kafkaName, defaultPort: "9092", options: o}
}

// Register adds the endpoint's flags.
func (e *Endpoint) Register(f *pflag.FlagSet) {
	name := e.Name
	f.StringVar(&e.hosts, name, "", "`hosts`, separated by commas or spaces (default port "+e.defaultPort+")")
	f.StringVar(&e.user, name+"-user", "", "user `name`")
	f.StringVar(&e.passwordFile, name+"-password-file", "", "`file` with the password, instead of "+e.PasswordVariable())
	f.BoolVar(&e.tls, name+"-tls", false, "use TLS (implied by the other TLS flags)")
	f.StringVar(&e.ca, name+"-ca", "", "PEM `file` of CA certificates for TLS (default: the system's)")
	f.StringVar(&e.cert, name+"-cert", "", "PEM `file` with the client certificate for mutual TLS")
	f.StringVar(&e.key, name+"-key", "", "PEM `file` with the client key (default: the certificate's file)")
	f.StringVar(&e.serverName, name+"-server-name", "", "`name` in the servers' TLS certificates (default: each server's address)")
	if name == kafkaName {
		f.StringVar(&e.sasl, "kafka-sasl", "", "SASL `mechanism`: plain, scram-sha-256 (default with a user), scram-sha-512 or oauthbearer (default with a token)")
		e.oauth.register(f)
	}
}

// Given reports whether the user has set addresses.
func (e *Endpoint) Given() bool { return e.hosts != "" }

// PasswordVariable returns the name of the password's environment variable.
func (e *Endpoint) PasswordVariable() string { return console.VariableOf(e.Name + "-password") }

// IsSecretVariable reports whether a variable has a password, or leads to a token.
func (e *Endpoint) IsSecretVariable(name string) bool {
	return name == e.PasswordVariable() || strings.HasPrefix(name, console.VariableOf(e.Name+"-oauth-"))
}

// MayBeSecret reports whether a flag's value must not be printed. A path without a file can be the secret itself, passed by mistake.
func MayBeSecret(f *pflag.Flag) bool {
	switch f.Name[strings.LastIndex(f.Name, "-")+1:] {
	case "command", "extensions":
		return true
	case "file", "cert", "key":
		_, err := os.Stat(f.Value.String())
		return err != nil
	}
	return false
}

// source returns the flag or variable that has set one of the endpoint's flags, such as "ca".
func (e *Endpoint) source(flag string) string { return e.options.Sources.NameOf(e.Name + "-" + flag) }

// addresses returns each host with a port.
func (e *Endpoint) addresses() (list []string, _ error) {
	source := e.options.Sources.NameOf(e.Name)
	example := "host1,host2:" + e.defaultPort
	if console.IsUTF16(e.hosts) {
		return nil, console.UsageError("%s is UTF-16 text: it must be UTF-8; convert the file that it came from", source)
	}
	if strings.ContainsAny(e.hosts, "@?=") { // The value may contain a password, so it is not shown.
		return nil, console.UsageError("%s must list HOST or HOST:PORT, without a scheme or credentials, as in %[1]s=%s", source, example)
	}
	for entry := range strings.FieldsSeq(strings.NewReplacer(",", " ", console.BOM, " ").Replace(e.hosts)) {
		address, problem := e.address(entry)
		if problem != "" {
			return nil, console.UsageError("%s contains %.60q: it must be HOST or HOST:PORT, %s, as in %[1]s=%[4]s", source, entry, problem, example)
		}
		list = append(list, address)
	}
	if len(list) == 0 {
		return nil, console.UsageError("this command needs hosts in --%s or %s, as in --%[1]s=%[3]s", e.Name, console.VariableOf(e.Name), example)
	}
	return list, nil
}

// address returns one host with a port, or the rule that the entry breaks.
func (e *Endpoint) address(entry string) (address, rule string) {
	if strings.ContainsAny(entry, `/;"'`) {
		return "", "without a scheme, path, semicolon or quotes"
	}
	host, port := strings.Trim(entry, "[]"), e.defaultPort
	if _, err := netip.ParseAddr(host); err != nil && strings.Contains(entry, ":") {
		host, port, _ = net.SplitHostPort(entry)
	}
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 || host == "" {
		return "", "with a port from 1 to 65535"
	}
	return net.JoinHostPort(host, port), ""
}

// password treats the variable and the file alike. It removes line endings but no spaces, which can be part of a password.
func (e *Endpoint) password() (string, error) {
	password := strings.TrimPrefix(os.Getenv(e.PasswordVariable()), console.BOM)
	if e.passwordFile != "" {
		content, err := e.readFile("password-file", e.passwordFile)
		if err != nil {
			return "", err
		}
		password = string(textfile.Decode(content))
	}
	password = strings.TrimRight(password, "\r\n")
	switch {
	case console.IsUTF16(password):
		return "", console.UsageError("%s is UTF-16 text: it must be UTF-8; convert the file that it came from", e.PasswordVariable())
	case e.user == "" && password != "":
		return "", console.UsageError("a password is set, but --%s-user is not", e.Name)
	case e.user != "" && password == "" && e.passwordFile != "":
		return "", console.UsageError("%s is empty: %s needs a password", e.source("password-file"), e.source("user"))
	case e.user != "" && password == "":
		return "", console.UsageError("%s needs a password in %s or --%s-password-file", e.source("user"), e.PasswordVariable(), e.Name)
	}
	return password, nil
}

// loadTLS returns nil if TLS is off.
func (e *Endpoint) loadTLS() (*tlsfiles.Reloader, error) {
	if !e.tls && cmp.Or(e.ca, e.cert, e.key, e.serverName) == "" {
		return nil, nil
	}
	if e.key != "" && e.cert == "" {
		return nil, console.UsageError("%s needs --%s-cert", e.source("key"), e.Name)
	}
	return tlsfiles.Load(tlsfiles.Source{Base: &tls.Config{ServerName: e.serverName}, Roots: e.rootCAs, Certificates: e.clientCertificates})
}

// rootCAs returns nil for those of the system.
func (e *Endpoint) rootCAs(check tlsfiles.Check) (*x509.CertPool, error) {
	if e.ca == "" {
		return nil, nil
	}
	ca, err := e.readPEM("ca", e.ca, check)
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(ca) {
		return nil, fmt.Errorf("%s must %s; %s", e.source("ca"), tlsfiles.CARule, tlsfiles.Remedy)
	}
	return pool, nil
}

func (e *Endpoint) clientCertificates(check tlsfiles.Check) ([]tls.Certificate, error) {
	if e.cert == "" {
		return nil, nil
	}
	cert, err := e.readPEM("cert", e.cert, check)
	key := cert
	if err == nil && e.key != "" {
		key, err = e.readPEM("key", e.key, check)
	}
	if err != nil {
		return nil, err
	}
	pair, err := tls.X509KeyPair(cert, key)
	if err != nil {
		return nil, fmt.Errorf("%s and %s must %s (%w); %s", e.source("cert"), e.source("key"), tlsfiles.PairRule, err, tlsfiles.Remedy)
	}
	return []tls.Certificate{pair}, nil
}
