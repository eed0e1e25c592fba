# This document includes the operator CA, so that a script can set up a rack of nodes that are already claimed.
# The certificate is the public operator-ca.pem from `cctl pki init`. If you paste the CA's private key instead, the
# document is refused. Treat the key as compromised in that case, because documents get copied around.
role: single
node:
  name: rack-1
api:
  # A CA given here claims the node permanently, without a code or a wait. Only a reset lets someone else claim it.
  operatorCA: |
    -----BEGIN CERTIFICATE-----
    MIIBVTCB/KADAgECAggBAgMEBQYHCDAKBggqhkjOPQQDAjAcMRowGAYDVQQDExFl
    eGFtcGxlIG9wZXJhdG9yczAgFw0yNTAxMDEwMDAwMDBaGA8yMDc1MDEwMTAwMDAw
    MFowHDEaMBgGA1UEAxMRZXhhbXBsZSBvcGVyYXRvcnMwWTATBgcqhkjOPQIBBggq
    hkjOPQMBBwNCAAQ07rWQdLKJ4TVpeqldJ2F+Oaz/+fBgpBcYyrz6MjalvRxQVFDk
    5jpInFAXVvPwGi0fdxJTAKxU9DMg+I1gvK14oyYwJDASBgNVHRMBAf8ECDAGAQH/
    AgEAMA4GA1UdDwEB/wQEAwIBBjAKBggqhkjOPQQDAgNIADBFAiBM94rNA3F4m/iv
    bS7IjF6WiyBnJ8f/B7CICBVbkeagzQIhAIzDTG0C65QK45HDbQtKeueLH/n4pMRL
    Exu5S1o+8Zqr
    -----END CERTIFICATE-----
