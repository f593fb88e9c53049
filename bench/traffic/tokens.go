package main

import (
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"time"
)

const users = 1000

// writeTokens signs with RS256, as most identity providers do.
func writeTokens(directory string) {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	check(err)
	encode := base64.RawURLEncoding.EncodeToString
	keys := fmt.Appendf(nil, `{"keys":[{"kty":"RSA","kid":"1","e":"AQAB","n":"%s"}]}`, encode(key.N.Bytes()))
	check(os.WriteFile(filepath.Join(directory, "jwks.json"), keys, 0o600))
	header := encode([]byte(`{"alg":"RS256","typ":"JWT","kid":"1"}`))
	now := time.Now().Unix()
	var tokens []byte
	for user := range users {
		claims := fmt.Appendf(nil,
			`{"iss":"https://id.example","aud":"bench","iat":%d,"exp":%d,"sub":"user-%[3]d",`+
				`"email":"user-%[3]d@shop.example","scope":"openid items.read items.write"}`,
			now, now+24*3600, user)
		signed := header + "." + encode(claims)
		digest := sha256.Sum256([]byte(signed))
		signature, err := rsa.SignPKCS1v15(nil, key, crypto.SHA256, digest[:])
		check(err)
		tokens = fmt.Appendf(tokens, "%s.%s\n", signed, encode(signature))
	}
	check(os.WriteFile(filepath.Join(directory, "tokens"), tokens, 0o600))
}
