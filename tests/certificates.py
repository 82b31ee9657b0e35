"""A certificate authority for tests."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec


class Authority:
    """Issues server certificates. ``pem`` is its own certificate."""

    def __init__(self, name: str = "Test CA") -> None:
        self._name, self._key = name, ec.generate_private_key(ec.SECP256R1())
        self.pem = self._signed(name, self._key, 3650, x509.BasicConstraints(ca=True, path_length=None))

    def issue(self, *names: str, days: int = 60) -> str:
        """Returns a certificate that expires in ``days``, and its key, as PEM."""
        key = ec.generate_private_key(ec.SECP256R1())
        certificate = self._signed(names[0], key, days, x509.SubjectAlternativeName(list(map(x509.DNSName, names))))
        formats = (serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
        return certificate + key.private_bytes(*formats).decode()

    def _signed(self, name: str, key: ec.EllipticCurvePrivateKey, days: int, extension: x509.ExtensionType) -> str:
        subject, issuer = (x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, one)]) for one in (name, self._name))
        now = datetime.now(UTC)
        builder = x509.CertificateBuilder(
            issuer, subject, key.public_key(), x509.random_serial_number(), now - timedelta(30), now + timedelta(days)
        )
        signed = builder.add_extension(extension, critical=False).sign(self._key, hashes.SHA256())
        return signed.public_bytes(serialization.Encoding.PEM).decode()
