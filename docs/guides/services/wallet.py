"""A FastAPI service that keeps its charges in a file."""

import json
from pathlib import Path

from fastapi import FastAPI

FILE = Path("/var/lib/wallet/charges.json")

app = FastAPI()
charges = json.loads(FILE.read_text()) if FILE.exists() else []


@app.post("/charges/{ticket}")
async def charge(ticket: int) -> None:
    charges.append(ticket)
    save()


@app.get("/charges")
async def list_charges() -> list[int]:
    return charges


def save() -> None:
    FILE.parent.mkdir(exist_ok=True)
    draft = FILE.with_suffix(".new")
    with draft.open("w") as file:
        json.dump(charges, file)
    draft.replace(FILE)
