"""Total an invoice with sales tax."""
from decimal import ROUND_HALF_UP, Decimal

INPUTS = [{"prices": ["$1,299.99", "4.50"], "rate": "0.0825"}, {"prices": [], "rate": "0.2"}]


def handle(value):
    net = sum(Decimal(price.lstrip("$").replace(",", "")) for price in value["prices"])
    tax = (net * Decimal(value["rate"])).quantize(Decimal("0.01"), ROUND_HALF_UP)
    return {"tax": str(tax), "total": f"${net + tax:,.2f}"}
