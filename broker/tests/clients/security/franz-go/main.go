// The client of logins.sh for franz-go.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"time"

	krb "github.com/jcmturner/gokrb5/v8/client"
	"github.com/jcmturner/gokrb5/v8/config"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/kerberos"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func login(mechanism, secret string) sasl.Mechanism {
	switch mechanism {
	case "PLAIN":
		return plain.Auth{User: "app", Pass: secret}.AsMechanism()
	case "SCRAM-SHA-256":
		return scram.Auth{User: "app", Pass: secret}.AsSha256Mechanism()
	case "SCRAM-SHA-512":
		return scram.Auth{User: "app", Pass: secret}.AsSha512Mechanism()
	case "OAUTHBEARER":
		return oauth.Auth{Token: string(must(os.ReadFile(secret + ".jwt")))}.AsMechanism()
	}
	keys, settings := must(keytab.Load("svc-app.keytab")), must(config.Load("krb5.conf"))
	client := krb.NewWithKeytab("svc-app", "RINGLANE.TEST", keys, settings)
	return kerberos.Auth{Client: client, Service: secret}.AsMechanismWithClose()
}

func attempt(address, protocol string, login sasl.Mechanism, seconds time.Duration) error {
	options := []kgo.Opt{kgo.SeedBrokers(address), kgo.SASL(login)}
	if protocol == "SASL_SSL" {
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM(must(os.ReadFile("ca.pem")))
		options = append(options, kgo.DialTLSConfig(&tls.Config{RootCAs: roots}))
	}
	client := must(kgo.NewClient(options...))
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	if err := client.Ping(ctx); err != nil {
		return err
	}
	end := time.Now().Add(seconds * time.Second)
	for {
		err := client.ProduceSync(ctx, &kgo.Record{Topic: "logins"}).FirstErr()
		if err != nil || time.Now().After(end) {
			return err
		}
	}
}

func main() {
	var address, protocol, mechanism, secret string
	var seconds time.Duration
	for {
		if _, err := fmt.Scan(&address, &protocol, &mechanism, &secret, &seconds); err != nil {
			return
		}
		if err := attempt(address, protocol, login(mechanism, secret), seconds); err != nil {
			fmt.Printf("%q\n", err)
		} else {
			fmt.Println("ok")
		}
	}
}
