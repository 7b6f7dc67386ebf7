from django.db import DatabaseError

from shop import app
from shop.models import Order, Payment


@app.task(autoretry_for=[DatabaseError], max_retries=None, default_retry_delay=2)
def charge(number):
    order = Order.objects.get(pk=number)
    if not order.paid:
        Payment.objects.create(order=order)
        order.paid = True
        order.save()
