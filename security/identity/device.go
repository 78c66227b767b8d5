package identity

import (
	"context"
	"errors"
	"fmt"
	"io"

	"golang.org/x/oauth2"
)

// Device implements the OAuth device flow (RFC 8628) for terminal logins. It is not safe for
// concurrent use.
type Device struct {
	Issuer, ClientID string
	// CA is the path of a CA bundle; "" means system roots.
	CA string
	// Scopes are requested in addition to openid. The default is profile and email.
	Scopes []string
	// Out receives instructions for the user.
	Out io.Writer

	refresh string
}

// Token returns a new ID token. It prompts the user unless a refresh succeeds.
func (d *Device) Token(ctx context.Context) (string, error) {
	client, err := newClient(d.CA)
	if err != nil {
		return "", err
	}
	found, err := discover(ctx, client, d.Issuer)
	if err != nil {
		return "", err
	}
	ctx = context.WithValue(ctx, oauth2.HTTPClient, client)
	c := withAuthStyle(&oauth2.Config{ClientID: d.ClientID, Endpoint: found.Endpoint(), Scopes: scopes(d.Scopes)})
	if d.refresh != "" {
		if token, err := d.take(c.TokenSource(ctx, &oauth2.Token{RefreshToken: d.refresh}).Token()); err == nil {
			return token, nil
		}
	}
	if c.Endpoint.DeviceAuthURL == "" {
		return "", errors.New("the identity provider does not support the device authorization flow")
	}
	verifier := oauth2.GenerateVerifier() // providers that require PKCE also require it in the device flow
	code, err := c.DeviceAuth(ctx, oauth2.S256ChallengeOption(verifier))
	if err != nil {
		return "", err
	}
	if code.VerificationURIComplete != "" {
		fmt.Fprintf(d.Out, "To log in, open %s and confirm the code %s\n", code.VerificationURIComplete, code.UserCode)
	} else {
		fmt.Fprintf(d.Out, "To log in, open %s and enter the code %s\n", code.VerificationURI, code.UserCode)
	}
	return d.take(c.DeviceAccessToken(ctx, code, oauth2.VerifierOption(verifier)))
}

// take saves the refresh token of a token response and returns its ID token. The access token is
// not used, because it may be opaque rather than a JWT that the cluster can verify.
func (d *Device) take(t *oauth2.Token, err error) (string, error) {
	if err != nil {
		return "", err
	}
	d.refresh = t.RefreshToken
	if token, _ := t.Extra("id_token").(string); token != "" {
		return token, nil
	}
	return "", errors.New("the identity provider did not return an ID token")
}
