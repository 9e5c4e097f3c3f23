package endpoint

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/tenure-go/tenure/cmd/tenure/internal/console"
	"github.com/tenure-go/tenure/internal/drivers/textfile"
)

const oauthBearer = "oauthbearer"

// oauthFlags describe a login with OAUTHBEARER. No message shows their values, because those can contain secrets.
type oauthFlags struct{ file, command, extensions string }

func (o *oauthFlags) register(f *pflag.FlagSet) {
	f.StringVar(&o.file, "kafka-oauth-file", "", "`file` with an OAUTHBEARER token, read for each login")
	f.StringVar(&o.command, "kafka-oauth-command", "", "shell `command` that prints an OAUTHBEARER token")
	f.StringVar(&o.extensions, "kafka-oauth-extensions", "", "SASL extensions, as `NAME=VALUE` separated by commas")
}

// These are the grammars of RFC 6750 and RFC 7628.
var (
	validToken     = regexp.MustCompile(`^[\w.~+/-]+=*$`)
	validExtension = regexp.MustCompile(`^([A-Za-z]+)=([ -~]+)$`)
)

// bearerToken is a secret.
type bearerToken struct {
	text   string
	expiry time.Time // Zero unless the token is a JWT with that claim.
}

// parseToken does not verify a JWT, which is the brokers' job.
func parseToken(source string, content []byte) (bearerToken, error) {
	text := textfile.Decode(content)
	token := bearerToken{text: strings.TrimSpace(string(text))}
	switch {
	case token.text == "" || token.text == "null": // jq prints that for a missing field.
		return bearerToken{}, fmt.Errorf("%s has given no token; check it by hand, because its issuer may have refused the request", source)
	case !validToken.MatchString(token.text):
		return bearerToken{}, fmt.Errorf("%s must give only the token, without JSON, quotes or the word Bearer; 'jq -r .access_token' extracts it from an issuer's response", source)
	}
	if parts := strings.Split(token.text, "."); len(parts) == 3 {
		var claims struct{ Exp float64 }
		payload, _ := base64.RawURLEncoding.DecodeString(parts[1])
		if json.Unmarshal(payload, &claims) == nil && claims.Exp > 0 {
			token.expiry = time.Unix(int64(claims.Exp), 0)
		}
	}
	return token, nil
}

// tokenSource is a file or a command. It is safe for concurrent use.
type tokenSource interface {
	forLogin(context.Context) (bearerToken, error)
	last() bearerToken
}

// tokenFile keeps the last token while the file is being replaced.
type tokenFile struct {
	endpoint *Endpoint
	token    lastGood[bearerToken]
}

func (f *tokenFile) read() (bearerToken, error) {
	e := f.endpoint
	content, err := e.readFile("oauth-file", e.oauth.file)
	if err != nil {
		return bearerToken{}, err
	}
	return parseToken(e.source("oauth-file"), content)
}

func (f *tokenFile) forLogin(context.Context) (bearerToken, error) {
	f.endpoint.reportKept("token", f.token.update(f.read()))
	return f.last(), nil
}

func (f *tokenFile) last() bearerToken { return f.token.get() }

// loadOAuth gets the first token. It returns nil if the endpoint has another login.
func (e *Endpoint) loadOAuth(ctx context.Context) (_ *oauthLogin, err error) {
	switch isVariable := e.options.Sources; { // A flag replaces the variable of the other source.
	case e.oauth.command != "" && !isVariable["kafka-oauth-command"] && isVariable["kafka-oauth-file"]:
		e.oauth.file = ""
	case e.oauth.file != "" && !isVariable["kafka-oauth-file"] && isVariable["kafka-oauth-command"]:
		e.oauth.command = ""
	}
	named := strings.EqualFold(e.sasl, oauthBearer)
	switch {
	case e.oauth == oauthFlags{} && !named:
		return nil, nil
	case (e.oauth.file == "") == (e.oauth.command == ""):
		return nil, console.UsageError("OAUTHBEARER needs exactly one of %s and %s", e.source("oauth-file"), e.source("oauth-command"))
	case e.user != "" || e.sasl != "" && !named:
		return nil, console.UsageError("a token replaces the user and the password; remove %s and %s", e.source("user"), e.source("sasl"))
	}
	login := &oauthLogin{notice: e.options.Notice}
	if login.extensions, err = e.extensions(); err != nil {
		return nil, err
	}
	if e.oauth.command != "" {
		login.source = e.source("oauth-command")
		login.tokens, err = e.startTokenCommand(ctx)
		return login, err
	}
	file := &tokenFile{endpoint: e}
	login.source = e.source("oauth-file")
	login.tokens = file
	return login, file.token.update(file.read())
}

func (e *Endpoint) extensions() (map[string]string, error) {
	if e.oauth.extensions == "" {
		return nil, nil
	}
	extensions := map[string]string{}
	for pair := range strings.SplitSeq(e.oauth.extensions, ",") {
		match := validExtension.FindStringSubmatch(console.TrimText(pair))
		if match == nil || match[1] == "auth" {
			return nil, console.UsageError("%s must list NAME=VALUE, with names of letters other than auth, as in logicalCluster=lkc-1,identityPoolId=pool-1", e.source("oauth-extensions"))
		}
		extensions[match[1]] = match[2]
	}
	return extensions, nil
}
