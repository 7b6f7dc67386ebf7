from django.db import models


class Order(models.Model):
    paid = models.BooleanField(default=False)


class Payment(models.Model):
    order = models.ForeignKey(Order, models.CASCADE)
