package endpoint

import (
	"crypto/x509"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/tenure-go/tenure/internal/drivers/tlsfiles"
	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// shell runs a script in which keytool and openssl read their passwords from standard input.
func shell(t *testing.T, script string) {
	t.Helper()
	for _, program := range []string{"openssl", "keytool"} {
		if _, err := exec.LookPath(program); err != nil && strings.Contains(script, program) {
			t.Skipf("left out: this test needs %s", program)
		}
	}
	const answers = `set -e
		keytool() { yes secret | command keytool -J-XX:TieredStopAtLevel=1 "$@"; }
		openssl() { yes secret | command openssl "$@"; }
		`
	cmd := exec.CommandContext(t.Context(), "bash", "-c", answers+script)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // They would ask on the terminal.
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
}

// documentedConversions returns the commands of the manual's table, by the text of its first column.
func documentedConversions(t *testing.T) map[string]string {
	page, err := os.ReadFile("../../../../docs/operations/security.md")
	testutil.Must(t, err)
	commands := map[string]string{}
	for _, row := range regexp.MustCompile("(?m)^\\| (.*) \\| `((?:openssl|keytool) .*)` \\|$").FindAllStringSubmatch(string(page), -1) {
		commands[row[1]] = row[2]
	}
	return commands
}

func TestDocumentedCommandsConvertRefusedFiles(t *testing.T) {
	testutil.SkipIfShort(t)
	commands := documentedConversions(t)
	t.Chdir(t.TempDir())
	shell(t, `new="-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
		openssl req -x509 $new -subj /CN=ca -keyout ca.key -out ca.pem
		openssl req $new -subj /CN=client -keyout key.pem -out request
		openssl x509 -req -in request -CA ca.pem -CAkey ca.key -CAcreateserial -out cert.pem
		openssl pkcs12 -export -name client -in cert.pem -inkey key.pem -certfile ca.pem -passout pass:secret -out client.p12`)
	const (
		trust    = "keytool -importcert -noprompt -file ca.pem -alias ca -storepass secret -keystore IN -storetype "
		identity = "keytool -importkeystore -srckeystore client.p12 -srcstorepass secret -deststorepass secret -destkeystore IN -deststoretype "
		legacy   = "openssl pkcs12 -export -legacy -in cert.pem -inkey key.pem -certfile ca.pem -passout pass:secret -out IN"
		encrypt  = "openssl pkcs8 -topk8 -in key.pem -passout pass:secret -out IN"
	)
	asCA := Endpoint{ca: "IN", cert: "cert.pem", key: "key.pem"}
	asCert := Endpoint{ca: "ca.pem", cert: "IN"}
	asKey := Endpoint{ca: "ca.pem", cert: "cert.pem", key: "IN"}
	tested := map[string]bool{}
	for _, c := range []struct {
		row, create, option string
		files               Endpoint
	}{
		{row: "Java truststore", create: trust + "JKS", files: asCA},
		{row: "Java truststore", create: trust + "JCEKS", files: asCA},
		{row: "Java truststore", create: trust + "PKCS12", files: asCA},
		{row: "Java keystore", create: identity + "JKS; " + trust + "JKS", files: asCert},
		{row: "Java keystore", create: identity + "JCEKS; " + trust + "JCEKS", files: asCert},
		{row: "Java keystore", create: identity + "PKCS12; " + trust + "PKCS12", files: asCert},
		{row: "PKCS#12 with CAs", create: "cp client.p12 IN", files: asCA},
		{row: "PKCS#12 with a key", create: "cp client.p12 IN", files: asCert},
		{row: "PKCS#12 with a key", create: legacy, option: " -legacy", files: asCert},
		{row: "PKCS#7 in PEM", create: "openssl crl2pkcs7 -nocrl -certfile ca.pem -out IN", files: asCA},
		{row: "PKCS#7 in DER", create: "openssl crl2pkcs7 -nocrl -certfile ca.pem -outform DER -out IN", files: asCA},
		{row: "Certificate in DER", create: "openssl x509 -in ca.pem -outform DER -out IN", files: asCA},
		{row: "Key in DER", create: "openssl pkey -in key.pem -outform DER -out IN", files: asKey},
		{row: "Key in DER", create: encrypt + " -outform DER -nocrypt", files: asKey},
		{row: "Encrypted key in DER", create: encrypt + " -outform DER", files: asKey},
		{row: "Encrypted key in PEM", create: encrypt, files: asKey},
		{row: "Encrypted key in PEM", create: "openssl ec -aes128 -in key.pem -passout pass:secret -out IN", files: asKey},
	} {
		tested[c.row] = true
		t.Run(c.row, func(t *testing.T) {
			shell(t, "rm -f IN OUT key.p12; "+c.create)
			if _, err := c.files.loadTLS(); !strings.Contains(fmt.Sprint(err), tlsfiles.Remedy) {
				t.Errorf("before the conversion: %v", err)
			}
			shell(t, strings.ReplaceAll(commands[c.row], "ALIAS", "client")+c.option+"; mv OUT IN")
			files, err := c.files.loadTLS()
			testutil.Must(t, err)
			config := files.Config()
			_, err = config.Certificates[0].Leaf.Verify(x509.VerifyOptions{Roots: config.RootCAs})
			testutil.Must(t, err)
		})
	}
	if len(tested) != len(commands) {
		t.Errorf("the manual has %d commands, and the test %d", len(commands), len(tested))
	}
}
