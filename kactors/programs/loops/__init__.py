"""asyncio's event loops on simulated hosts."""
