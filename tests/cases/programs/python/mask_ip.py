"""Reduce a client address to its subnet."""
import ipaddress

INPUTS = ["203.0.113.9", "2001:db8::1", "unknown"]


def handle(value):
    try:
        ip = ipaddress.ip_address(value)
    except ValueError:
        return None
    return str(ipaddress.ip_network((ip, 24 if ip.version == 4 else 48), strict=False))
