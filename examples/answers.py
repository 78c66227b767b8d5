#!/usr/bin/env python3
"""Verifies the query results shown in the examples without using Alluvium.

Regenerates each example's records and computes the results in Python. Fails if a page shows a
different result.
"""
import math
import pathlib
import sys
from collections import Counter, defaultdict
from datetime import datetime, timedelta
from decimal import Decimal as D, ROUND_HALF_UP
M=(1<<64)-1
class R:
    def __init__(s): s.r=1
    def next(s):
        s.r=(s.r+0x9e3779b97f4a7c15)&M; z=s.r
        z=((z^z>>30)*0xbf58476d1ce4e5b9)&M; z=((z^z>>27)*0x94d049bb133111eb)&M
        return z^z>>31
    def below(s,n): return s.next()*n>>64
    def frac(s): return (s.next()>>11)/(1<<53)
    def int(s,a,b): return a+s.below(b-a+1)
    def pick(s,*t): return t[s.below(len(t))]
A=defaultdict(dict)
def rows(l): return '\n'.join(' | '.join(str(x) for x in r) for r in l)
q=lambda x,n: D(x).quantize(D(1).scaleb(-n),ROUND_HALF_UP)
# stock-ticker
g=R(); t0=datetime(2024,3,1,12); tot=D(0); by=defaultdict(D)
for i in range(6000):
    g.below(4); tk=g.pick('BTC','ETH','BNB','XRP','DOGE'); p=D(g.int(100,100000))/100; tot+=p
    m=i//20//60
    if tk in('BTC','XRP') and m<2: by[(t0+timedelta(minutes=m+1)),tk]+=p
A['stock-ticker']={'1':f'6000 | {q(tot,2)}','2':rows((k[0],k[1],q(v,2)) for k,v in sorted(by.items()))}
# turbines
s=defaultdict(list)
for i in range(3000): s[f'turbine-000{1+i%4}'].append(40+i%37)
A['turbines']['1']=rows((k,min(v),max(v),q(D(sum(v))/len(v),3)) for k,v in sorted(s.items()))
# discords
g=R(); a=b=D(0)
for i in range(2000):
    a+=D('%.3f'%(5*math.sin(i/20))); b+=D('9.5') if i%400==399 else D('%.3f'%(g.int(800,1200)/1000))
A['discords']['1']=f'2000 | {q(a,3)} | {q(b,3)}'
# roller-cages
g=R(); n=mv=0; hr=defaultdict(lambda:[0,0]); box=[]; t0=datetime(2024,5,1,6); ts=[]
for i in range(36000):
    at=t0+timedelta(seconds=i//2); m=g.int(0,9); la=g.int(0,9999); lo=g.int(0,9999)
    if g.frac()<0.3: g.below(7200)
    n+=1; mv+=m; ts.append(at)
    if 7<=at.hour<9: hr[at.replace(minute=0,second=0)][0]+=1; hr[at.replace(minute=0,second=0)][1]+=m
    if 2500<=la<=5000 and 1000<=lo<=2000: box.append(i%10)
A['roller-cages']={'1':f'{n} | {mv} | {min(ts)} | {max(ts)}','2':rows((k,*v) for k,v in sorted(hr.items())),'3':f'{len(box)} | {len(set(box))}'}
g=R(); A['roller-cages']|={'4':f'380000 | {sum(g.int(0,100)<5 for _ in range(380000))}','5':f'"rows":[[true,{n}.0,{mv}.0]]'}
# automotive
g=R(); n=es=0; fuel=defaultdict(list); band=Counter(); lat=Counter(); ends=[]
for i in range(6000):
    if i%1000 in(500,700,800,900): continue
    g.int(-90,90); g.int(0,300); e=g.int(700,6000); g.int(0,180); ac=g.int(-30,30); g.frac()
    n+=1; es+=e; fuel[i*20//30000*30,i%10].append(D('%.3f'%(i/1000)))
    band['idle' if e<1000 else 'normal' if e<4000 else 'high']+=1
    if ac>0 and i%10<3: lat['48.%d'%(i%10)]+=1
    ends=(ends+[(i*20+1714550400000,e)])[-100:]
f=defaultdict(D)
for (h,_),v in fuel.items(): f[h]+=max(v)-min(v)
A['automotive']={'1':f'{n} | {es}','2':rows((k,q(v,3)) for k,v in sorted(f.items())),'3':rows(sorted(band.items())),'4':rows(sorted(lat.items())),
    '5':f'100 | {ends[0][0]} | {ends[-1][0]} | {sum(e for _,e in ends)}'}
# decisions
g=R(); c=Counter(); last=None
for i in range(20000):
    k=g.int(0,4999); o=g.pick('granted','granted','refused'); g.int(1,3); c[o]+=1
    if k==42: last=(f'd-{i}',o,datetime(2024,6,1)+timedelta(seconds=i))
A['decisions']={'1':rows(sorted(c.items())),'2':rows([last])}
# image-labels
L=[]; g=R()
for i in range(1000): L.append((g.pick('tabby, tabby cat','golden retriever','sports car, sport car','coffee mug'),D(g.int(0,1000))/1000))
g=R()
for i in range(500): L.append((g.pick('tabby, tabby cat','golden retriever'),D(g.int(500,1000))/1000))
s=defaultdict(list)
for l,p in L: s[l].append(p)
A['image-labels']={'1':rows((k,len(v),q(sum(v),3)) for k,v in sorted(s.items())),'2':str(sum(p>D('0.9') and l in('tabby, tabby cat','coffee mug') for l,p in L)),
    '3':'espresso, coffee | 2','4':f'{len(L)+2} | 0'}
# marketplace
g=R(); u=set(); vis=defaultdict(list); blue=0; su=Counter(); E=[]
for i in range(20000):
    ty=g.pick('view','view','view','bid','signup'); k=g.int(1,400); ip=f'10.0.{g.int(0,3)}.{g.int(1,20)}'; g.below(3)
    if g.frac()<0.3: blue+=g.pick('red','blue')=='blue'
    u.add(k); E.append((i,ty,k,ip))
    if k<=3: vis[k].append(i*4)
    if ty=='signup' and i*4>=20*3600+13*60+20: su[ip]+=1
A['marketplace']={'1':f'20000 | {len(u)}','2':rows((k,1+sum(b-a>1800 for a,b in zip(v,v[1:]))) for k,v in sorted(vis.items())),'3':str(blue),
 '4':rows(sorted(su.items(),key=lambda x:(-x[1],x[0]))[:3])}
of=lambda t:[e[0] for e in E if e[1]==t]; net=lambda ip:ip.rsplit('.',1)[0]+'.0'; day=1719792000
early=[e for e in E if e[0]<5400]; late=E[5400:]; robot=lambda l:sum(e[2]==13 for e in l); shown=[e for e in E if 7200<=e[0]<9000]
A['marketplace']|={'paths':rows([('bid',len(of('bid')),max(5+i%95 for i in of('bid')),0),('signup',0,'',sum(i%3==0 for i in of('signup'))),('view',0,'',0)]),
 'masks':rows([(len(u),sum(e[2]==7 for e in E),len({e[3] for e in E})),(len(u),0,len({net(e[3]) for e in E}))]),
 'series':rows((*k,n) for k,n in sorted(Counter((day+e[0]//900*3600,e[1]) for e in shown if e[1]!='view').items())),
 'notes':rows([(n,n) for n in sorted({net(e[3]) for e in E})[:2]]+[(f'{day+4*e[0]}.000000',net(e[3]),e[1]) for e in shown if e[1]=='signup'][:2]),
 'before':rows([('f',len(late),robot(late)),('t',len(early),robot(early))]),'after':rows([('f',len(late),robot(late)),('t',len(early)-robot(early),0)])}
# taxi
g=R(); tot=0; w=defaultdict(lambda:[0,0]); pr=defaultdict(list); P=('airport','centre','harbour','park')
for i in range(20000):
    a=g.pick(*P); b=g.pick(*P); x=g.int(120,3600); tot+=x
    k=datetime(2024,1,1)+timedelta(hours=i*9//21600*6); w[k][0]+=1; w[k][1]+=a=='airport'
    if a<b: pr[a,b].append(x)
A['taxi-replay']={'1':f'20000 | {tot}','2':rows((k,*v) for k,v in sorted(w.items())[:3]),'3':rows((*k,q(D(sum(v))/len(v),2)) for k,v in sorted(pr.items()))}

wrong = [f"{name}: the answer should be\n{text}" for name, texts in A.items() for text in texts.values()
         if f"```\n{text}\n```" not in (pathlib.Path(__file__).parent / name / "README.md").read_text()]
sys.exit("\n\n".join(wrong) or 0)
